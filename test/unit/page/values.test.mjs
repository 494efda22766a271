import assert from 'node:assert/strict';
import test from 'node:test';

import { from_text } from '../../../src/web/page/bytes.js';
import { editable, forms_of, indent_json, json_error, split_text } from '../../../src/web/page/values.js';
import { for_seeds } from './random.mjs';

const form = (bytes, name) => new Map(forms_of(bytes)).get(name)();

function random_json(random, depth) {
  const inner = () => random_json(random, depth - 1);
  switch (random.below(depth > 0 ? 5 : 2)) {
    case 0: return random.text(6);
    case 1: return random.pick([0, -1.5, 1e21, true, null]);
    case 2: return random.list(3, inner);
    default: return Object.fromEntries(random.list(3, () => [random.text(4), inner()]));
  }
}

test('the forms that fit a value', () => {
  for (const [bytes, names] of [
    ['', 'Text Hex'],
    ['a\tb\r\n', 'Text Hex'],
    ['5', 'Text Hex'],
    [' [1]', 'JSON Text Hex'],
    ['{"a":', 'Text Hex'],
    ['["\xff"]', 'Hex'],
    ['a\0', 'Hex'],
    [from_text('\u009b'), 'Hex'],
    ['k8s\0', 'Hex'],
    ['k8s\0\x0a\x09\x0a\x02v1\x12\x03Pod', 'Kubernetes Hex'],
  ]) {
    assert.equal(forms_of(bytes).map(([name]) => name).join(' '), names, JSON.stringify(bytes));
  }
});

test('json_error tells other text from valid and invalid JSON', () => {
  assert.deepEqual(['', 'text', '"text"', '{\xff}', '{}', '\n[1]'].map(json_error), [null, null, null, null, '', '']);
  assert.ok(json_error('{"a":}'));
});

test('indent_json keeps digits, escapes, order and repeated names', () => {
  assert.equal(indent_json(' {"2":12345678901234567890.0,"1":"\\u00e9\\\\","1":[' + ' '.repeat(200) + ']} '),
    '{\n  "2": 12345678901234567890.0,\n  "1": "\\u00e9\\\\",\n  "1": []\n}');
});

test('indent_json agrees with JSON.stringify', () => for_seeds((random) => {
  const value = random_json(random, 5);
  assert.equal(indent_json(JSON.stringify(value, null, random.pick(['', '\t', ' \r\n']))), JSON.stringify(value, null, 2));
}));

test('indentation is bounded, and loses nothing', () => {
  const deep = '['.repeat(200000) + ']'.repeat(200000);
  const deep_and_wide = '['.repeat(39) + '1,'.repeat(1e6) + '1' + ']'.repeat(39);
  for (const [text, added_max] of [[deep, 10000], [deep_and_wide, 21e6]]) {
    const indented = form(text, 'JSON');
    assert.ok(indented.length < text.length + added_max);
    assert.ok(indented.replace(/\s+/g, '') === text);
  }
});

test('rows of hexadecimal', () => {
  assert.equal(form('', 'Hex'), '');
  assert.equal(forms_of('k8s\0\n\t\n\x02', 8).at(-1)[1](), '000000  6b 38 73 00  0a 09 0a 02  k8s·····');
  assert.equal(form('0123456789abcde\xff\0~', 'Hex'),
    '000000  30 31 32 33 34 35 36 37  38 39 61 62 63 64 65 ff  0123456789abcde·\n' + '000010  00 7e'.padEnd(58) + '·~');
});

test('parts of a text end with a line if they can', () => {
  assert.deepEqual(split_text('abc\nd\nefghi\nj', 5), ['abc\n', 'd\nefg', 'hi\nj']);
});

test('parts of a text are short, have whole characters, and lose nothing', () => for_seeds((random) => {
  const text = random.text(50);
  const length_max = 2 + random.below(9);
  const parts = split_text(text, length_max);
  assert.equal(parts.join(''), text);
  for (const part of parts) assert.ok(part.length <= length_max && !/\p{Surrogate}/u.test(part), part);
}));

test('what is edited as hexadecimal', () => {
  for (const [bytes, text, hex] of [
    ['a\nb', 'a\nb', false],
    ['a\r\nb\r\n', 'a\nb\n', false],
    ['a\r\n\n', '61 0d 0a 0a', true],
    ['\r', '0d', true],
    ['\xff'.repeat(17), 'ff '.repeat(15) + 'ff\nff', true],
  ]) {
    assert.deepEqual([editable(bytes).text, editable(bytes).hex], [text, hex]);
  }
});

test('hexadecimal input may have any case and white space, and nothing else', () => {
  const { bytes } = editable('\0');
  assert.equal(bytes(' 0A\tf\nF\u00a09a '), '\x0a\xff\x9a');
  for (const text of ['0', '0g', '0x00', '-1']) assert.throws(() => bytes(text), /pairs of hexadecimal digits/);
});

test('an edit without a change saves the same bytes, though a textarea drops CR', () => for_seeds((random) => {
  for (const bytes of [random.bytes(40), from_text(random.text(5)), random.text(9, ['a', '\r\n'])]) {
    const source = editable(bytes);
    assert.equal(source.bytes(source.text.replace(/\r\n?/g, '\n')), bytes);
  }
}));

test('values of 10 MB have all their forms, and can be edited', () => {
  for (const bytes of ['\xff\0'.repeat(5e6), `["${'\\"'.repeat(5e6)}"]`]) {
    for (const [name, text] of forms_of(bytes)) assert.ok(text().length >= bytes.length, name);
    const source = editable(bytes);
    assert.ok(source.bytes(source.text) === bytes);
  }
});
