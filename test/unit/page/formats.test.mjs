import assert from 'node:assert/strict';
import test from 'node:test';

import { count, duration, id_text, number, size, time_text } from '../../../src/web/page/formats.js';
import { for_seeds } from './random.mjs';

test('numbers, also as the JSON API sends or omits them', () => {
  assert.deepEqual([undefined, '1234567', 12].map((value) => number(value)), ['0', '1,234,567', '12']);
  assert.deepEqual([undefined, '1', 2000].map((value) => count(value, 'key')), ['0 keys', '1 key', '2,000 keys']);
});

test('sizes', () => {
  for (const [bytes, text] of [
    [undefined, '0 B'], [999, '999 B'], ['1000', '1.0 kB'], [9949, '9.9 kB'], [9999, '10 kB'],
    [999999, '1.0 MB'], [5e15, '5000 TB'],
  ]) {
    assert.equal(size(bytes), text.replace(' ', '\u00a0'));
  }
});

test('a size has at most three digits, and is right within 5 %', () => for_seeds((random) => {
  const bytes = 1 + random.below(10 ** random.below(15));
  const [, value, unit] = size(bytes).match(/^(\d\.\d|\d{1,3})\u00a0(\w+)$/);
  assert.ok(Math.abs((value * 1000 ** ['B', 'kB', 'MB', 'GB', 'TB'].indexOf(unit)) / bytes - 1) <= 0.053);
}));

test('IDs keep all 64 bits, and have no sign', () => {
  assert.deepEqual(['-5', '9223372036854775807', '-9223372036854775808', '18446744073709551615'].map((id) => id_text(id)),
    ['fffffffffffffffb', '7fffffffffffffff', '8000000000000000', 'ffffffffffffffff']);
});

test('durations', () => {
  for (const [seconds, text] of [
    [undefined, '0 s'], [-3, '0 s'], [0.9, '0 s'], [59.9, '59 s'], ['60', '1 min'], [3725, '1 h 2 min'], [9e9, '104166 d 16 h'],
  ]) {
    assert.equal(duration(seconds), text);
  }
});

test('times are local', () => {
  assert.equal(time_text(String(new Date(2030, 0, 31, 23, 59, 58).getTime())), '2030-01-31 23:59:58');
});
