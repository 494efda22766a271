// Shows the difference of two texts, a part at a time.
import { button, el, h, quiet } from './dom.js';
import { diff_rows } from './line_diff.js';

const kRowsAtOnce = 400;
const kSigns = { same: ' ', removed: '-', added: '+' };

/** @param {import('./line_diff.js').Row} row */
function show_row({ kind, text }) {
  if (kind === 'gap') return el('div', 'line gap', '⋯');
  const sign = h('span', { class: 'sign', 'aria-label': kind }, kSigns[kind]);
  const content = text.endsWith('\n') ? el('span', '', text.slice(0, -1) || ' ') : el('span', 'continued', text);
  return el('div', `line ${kind}`, sign, content);
}

/**
 * @param {string} before
 * @param {string} after
 * @returns {HTMLElement}
 */
export function show_diff(before, after) {
  const rows = diff_rows(before, after);
  let next = rows.next();
  if (next.done) return quiet('No difference.');
  if (before === '' && next.value.kind === 'removed') next = rows.next(); // A missing or empty value has no line to remove.

  function take_rows() {
    const taken = [];
    for (; !next.done && taken.length < kRowsAtOnce; next = rows.next()) taken.push(show_row(next.value));
    return taken;
  }

  /** @param {Event} event */
  function show_more(event) {
    const more = /** @type {Element} */ (event.currentTarget);
    more.before(...take_rows());
    if (next.done) more.remove();
  }

  const first = take_rows();
  return h('div', { class: 'diff code', tabindex: '0', role: 'group', 'aria-label': 'Changed lines' }, first,
    !next.done && button('Show more changes', show_more, 'plain'));
}
