import assert from 'node:assert/strict';
import test from 'node:test';

import { diff_rows } from '../../../src/web/page/line_diff.js';
import { for_seeds } from './random.mjs';

const kSigns = { same: ' ', removed: '-', added: '+', gap: '~' };
const printed = (before, after) => [...diff_rows(before, after)].map(({ kind, text }) => kSigns[kind] + text.trim()).join('');
const numbered = (length, prefix = '') => Array.from({ length }, (_, at) => prefix + at);

/** The changed rows, after a check that all rows together give both texts. */
function changes(before, after) {
  const rows = [...diff_rows(before, after, Infinity)];
  const without = (other) => rows.filter(({ kind }) => kind !== other).map(({ text }) => text).join('');
  if (before !== after) assert.ok(without('added') === before + '\n' && without('removed') === after + '\n');
  return rows.filter(({ kind }) => kind !== 'same');
}

/** The length of a longest common subsequence, by the textbook's table. */
function common_length(a, b) {
  let row = new Array(b.length + 1).fill(0);
  for (const line of a) {
    const next = [0];
    b.forEach((other, at) => next.push(line === other ? row[at] + 1 : Math.max(row[at + 1], next[at])));
    row = next;
  }
  return row[b.length];
}

test('changes have three lines of context; each letter is a line', () => {
  for (const [before, after, rows] of [
    ['abc', 'abc', ''],
    ['a', 'b', '-a+b'],
    ['ab', 'xab', '+x a b'],
    ['abcdefghi', 'abcdXfghi', '~ b c d-e+X f g h~'],
    ['XabcdefX', 'abcdef', '-X a b c d e f-X'],
    ['XabcdefgX', 'abcdefg', '-X a b c~ e f g-X'],
  ]) {
    assert.equal(printed([...before].join('\n'), [...after].join('\n')), rows);
  }
});

test('a final newline is a difference', () => assert.equal(printed('a', 'a\n'), ' a+'));

test('the difference is right, and the shortest', () => for_seeds((random) => {
  const [a, b] = [0, 1].map(() => ['', ...random.list(30, () => random.pick(['a', 'b', 'c', '', 'x' + random.below(30)]))]);
  assert.equal(changes(a.join('\n'), b.join('\n')).length, a.length + b.length - 2 * common_length(a, b));
}));

test('the pieces of long lines are whole characters, and lose nothing', () => for_seeds((random) => {
  const [before, after] = [0, 1].map(() => random.text(3000, [...'ab😀']) + '\n' + random.text(9));
  for (const { text } of changes(before, after)) assert.doesNotMatch(text, /\p{Surrogate}/u);
}));

test('changes in one long line are found, and shown without the rest', () => {
  const words = numbered(300000);
  const changed = changes(words.join(), words.map((word, at) => (at % 100000 === 50000 ? 'a longer word' : word)).join());
  assert.equal(changed.map(({ text }) => text).join('').split('a longer word').length, 4);
  assert.ok(changed.length < 30, `${changed.length} rows`);
});

test('few changes in many lines, and a long insertion, are exact', () => {
  const lines = numbered(200000).map((line, at) => (at % 2 ? line : '}'));
  const edited = ['}', ...lines.slice(0, 1000), ...numbered(5000, 'new'), ...lines.slice(1000, -2)];
  assert.equal(changes(lines.join('\n'), edited.join('\n')).length, 5003);
});

test('a long replacement shows both sides early', () => {
  const changed = changes(numbered(150000, 'a').join('\n'), numbered(150000, 'b').join('\n'));
  assert.equal(changed.findIndex(({ kind }) => kind === 'added'), 100);
});

test('a search that would take too long still gives a right difference', () => {
  const lines = numbered(50000);
  assert.equal(changes(lines.join('\n'), lines.reverse().join('\n')).length, 100000);
});
