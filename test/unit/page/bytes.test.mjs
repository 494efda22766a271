import assert from 'node:assert/strict';
import test from 'node:test';

import * as bytes from '../../../src/web/page/bytes.js';
import { for_seeds } from './random.mjs';

const { from_text, show } = bytes;

test('text, arrays and addresses convert without loss', () => for_seeds((random) => {
  const text = random.text(20);
  assert.equal(from_text(text), Buffer.from(text).toString('latin1'));
  assert.equal(bytes.to_text(from_text(text)), text);
  const key = random.bytes(20);
  assert.equal(bytes.from_array(bytes.to_array(key)), key);
  const [, argument] = bytes.href('key', key).match(/^#\/key\/([\w-]*)$/);
  assert.equal(bytes.from_address(argument), key);
}));

test('long text converts too', () => {
  const text = '日本'.repeat(500000);
  assert.ok(bytes.to_text(from_text(text)) === text);
});

test('what is not UTF-8', () => {
  for (const invalid of ['\xff', '\xe6\x97', '\xc0\x80', '\xed\xa0\x80']) assert.equal(bytes.to_text(invalid), null);
});

test('what is printable', () => {
  assert.deepEqual(['', 'é\t\r\n', '\0', '\x1b', '\x7f', '\x9b', null].map(bytes.is_printable),
    [true, true, false, false, false, false, false]);
});

test('everything in a name is visible', () => {
  for (const [name, shown] of [
    ['/a b/c', '/a b/c'],
    [' a', '\\x20a'],
    ['a /b', 'a\\x20/b'],
    ['a  b', 'a\\x20\\x20b'],
    ['a\n', 'a\\x0a'],
    [from_text('日本'), '日本'],
    [from_text('a\u202eb'), 'a\\u202eb'],
    [from_text('a\u{e0041}'), 'a\\u{e0041}'],
    ['\xc3\xa9\xff', '\\xc3\\xa9\\xff'],
  ]) {
    assert.equal(show(name), shown);
  }
});

test('a long name is cut in the middle, between characters', () => for_seeds((random) => {
  const text = random.text(150, [...'ab😀']);
  const shown = show(from_text(text));
  assert.equal(bytes.is_cut(from_text(text)), shown !== text);
  const [head, tail = ''] = shown.split('…');
  assert.ok(text.startsWith(head) && text.endsWith(tail) && shown.length <= 101);
  assert.doesNotMatch(shown, /\p{Surrogate}/u);
}));

test('a range has exactly the keys with its prefix', () => for_seeds((random) => {
  const alphabet = [...'\0a\xfe\xff'];
  const prefix = random.text(3, alphabet);
  const { key: begin, range_end: end } = bytes.range_of(prefix);
  for (const key of random.list(50, () => random.pick(alphabet) + random.text(3, alphabet))) {
    assert.equal(key >= atob(begin) && (atob(end) === '\0' || key < atob(end)), key.startsWith(prefix));
  }
}));

test('the folder of a key or folder', () => {
  assert.deepEqual(['', 'a', '/', '/a', '/a/', '/a/b', 'a//'].map(bytes.folder_of), ['', '', '', '/', '/', '/a/', 'a/']);
});

test('what is a Secret', () => {
  for (const [key, value, is_secret] of [
    ['/registry/secrets/default/a', '', true],
    ['/other/a', 'k8s\0\x0a\x0c\x0a\x02v1\x12\x06Secret', true],
    ['/other/a', '{"kind" : "Secret"}', true],
    ['/myregistry/secrets/a', 'Secret', false],
  ]) {
    assert.equal(bytes.is_secret(key, value), is_secret, key + value);
  }
});
