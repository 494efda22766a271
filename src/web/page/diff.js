// A line diff. After removing the common head and tail it finds the longest common subsequence; if that would take too long,
// the whole middle counts as replaced.
import { h } from './dom.js';

const kCellsMax = 4e6;
const kContext = 3;

// [[' ' | '-' | '+', line]...]
export function compare(before, after) {
  const a = before.split('\n'),
    b = after.split('\n');
  let head = 0,
    tail = 0;
  while (head < a.length && head < b.length && a[head] === b[head]) ++head;
  while (tail < a.length - head && tail < b.length - head && a[a.length - 1 - tail] === b[b.length - 1 - tail]) ++tail;
  const x = a.slice(head, a.length - tail),
    y = b.slice(head, b.length - tail);
  const out = a.slice(0, head).map((line) => [' ', line]);
  if (x.length * y.length > kCellsMax) {
    out.push(...x.map((line) => ['-', line]), ...y.map((line) => ['+', line]));
  } else {
    const width = y.length + 1;
    const common = new Uint32Array((x.length + 1) * width); // LCS length of x[i..] and y[j..]
    for (let i = x.length - 1; i >= 0; --i) {
      for (let j = y.length - 1; j >= 0; --j) {
        common[i * width + j] =
          x[i] === y[j]
            ? common[(i + 1) * width + j + 1] + 1
            : Math.max(common[(i + 1) * width + j], common[i * width + j + 1]);
      }
    }
    for (let i = 0, j = 0; i < x.length || j < y.length;) {
      if (i < x.length && j < y.length && x[i] === y[j]) (out.push([' ', x[i++]]), ++j);
      else if (j === y.length || (i < x.length && common[(i + 1) * width + j] >= common[i * width + j + 1]))
        out.push(['-', x[i++]]);
      else out.push(['+', y[j++]]);
    }
  }
  return out.concat(a.slice(a.length - tail).map((line) => [' ', line]));
}

// Changed lines with some context.
export function show_diff(before, after) {
  const lines = compare(before, after);
  const near = lines.map(() => false);
  lines.forEach(([kind], at) => {
    if (kind !== ' ') near.fill(true, Math.max(0, at - kContext), at + kContext + 1);
  });
  if (!near.includes(true)) return h('p', { class: 'quiet' }, 'No difference.');
  const names = { '-': 'removed', '+': 'added' };
  const rows = [];
  lines.forEach(([kind, text], at) => {
    if (near[at]) {
      rows.push(
        h(
          'div',
          { class: 'line ' + (names[kind] || '') },
          h('span', { class: 'sign', 'aria-label': names[kind] || 'same' }, kind),
          h('span', {}, text || ' '),
        ),
      );
    } else if (at === 0 || near[at - 1]) {
      rows.push(h('div', { class: 'line gap' }, '⋯'));
    }
  });
  return h('div', { class: 'diff code', tabindex: '0', role: 'group', 'aria-label': 'Changed lines' }, rows);
}
