// The difference of two texts, by lines. Pure. The work is bounded: where the shortest difference would take too long to find,
// a longer one is given. Source: Myers, "An O(ND) Difference Algorithm and Its Variations".

/**
 * @typedef {object} Row
 * @property {'same' | 'removed' | 'added' | 'gap'} kind a gap stands for lines that are the same
 * @property {string} text ends with a newline, unless the line continues in another row
 */

const kContext = 3;
const kEditsMax = 2000;
const kStepsMax = 2e7;
const kBlockMax = 100; // A longer replacement alternates between old and new lines, so that its first rows show both.
const kLineMax = 1000;
const kPieceMin = 40;
const kPieceMax = 400;

/**
 * Cuts a long line into pieces. A hash of the last 32 characters selects the places, so an insertion changes only the pieces
 * around it.
 * @param {string} line
 * @param {string[]} pieces receives them
 */
function cut_line(line, pieces) {
  let begin = 0;
  let hash = 0;
  for (let end = 1; end < line.length - 1; ++end) {
    const code = line.charCodeAt(end - 1);
    hash = ((hash << 1) + Math.imul(code, 0x9e3779b1)) | 0;
    const is_due = end - begin >= kPieceMax || (end - begin >= kPieceMin && hash >>> 26 === 0);
    const is_inside_character = code >= 0xd800 && code < 0xdc00;
    if (!is_due || is_inside_character) continue;
    pieces.push(line.slice(begin, end));
    begin = end;
  }
  pieces.push(line.slice(begin));
}

/**
 * @param {string} text
 * @returns {string[]} lines and pieces of long lines, which together are the text and a newline
 */
function split_lines(text) {
  /** @type {string[]} */
  const lines = [];
  for (let begin = 0; begin <= text.length;) {
    // Searching in `text + '\n'` would be shorter, but optimized by V8 that takes quadratic time.
    const end = text.indexOf('\n', begin);
    const line = end < 0 ? text.slice(begin) + '\n' : text.slice(begin, end + 1);
    if (line.length > kLineMax) cut_line(line, lines);
    else lines.push(line);
    begin += line.length;
  }
  return lines;
}

/**
 * Myers' search. After `edits` removals and additions, of which `added` are additions, it has come to position
 * reach[edits][added] of `a`, or -1 if that is outside of the lists.
 * @param {string[]} a
 * @param {string[]} b
 * @returns {Int32Array[] | null} `reach`, up to the round that arrives at both ends; null if that takes too long
 */
function search(a, b) {
  /** @type {Int32Array[]} */
  const reach = [];
  let steps = 0;
  for (let edits = 0; edits <= kEditsMax && steps < kStepsMax; ++edits) {
    const round = new Int32Array(edits + 1).fill(-1);
    reach.push(round);
    for (let added = 0; added <= edits && steps < kStepsMax; ++added) {
      const shift = 2 * added - edits; // from a position of `a` to that of `b`
      const begin = edits === 0 ? 0 : start_of(reach[edits - 1], added).at;
      if (begin < 0 || begin > a.length || begin + shift > b.length) continue;
      let at = begin;
      while (at < a.length && at + shift < b.length && a[at] === b[at + shift]) ++at;
      steps += at - begin + 1;
      round[added] = at;
      if (at === a.length && at + shift === b.length) return reach;
    }
  }
  return null;
}

/**
 * Where the better of the two possible edits leads.
 * @param {Int32Array} previous the round before
 * @param {number} added
 */
function start_of(previous, added) {
  const by_addition = added > 0 ? previous[added - 1] : -1;
  const by_removal = added < previous.length && previous[added] >= 0 ? previous[added] + 1 : -1;
  return { at: Math.max(by_addition, by_removal), is_addition: by_addition >= by_removal };
}

/**
 * Calls `keep` with the positions of each pair of a longest common subsequence, or never if that takes too long to find.
 * @param {string[]} a
 * @param {string[]} b
 * @param {(in_a: number, in_b: number) => void} keep
 */
function find_common(a, b, keep) {
  const reach = search(a, b);
  if (!reach) return;
  let added = (reach.length - 1 + b.length - a.length) / 2;
  for (let edits = reach.length - 1; edits >= 0; --edits) {
    const start = edits === 0 ? { at: 0, is_addition: false } : start_of(reach[edits - 1], added);
    for (let at = start.at; at < reach[edits][added]; ++at) keep(at, at + 2 * added - edits);
    if (start.is_addition) --added;
  }
}

/**
 * The positions in [begin, end) of the lines that `other` has too. The rest has certainly changed, and needs no search.
 * @param {string[]} lines
 * @param {number} begin
 * @param {number} end
 * @param {string[]} other
 */
function shared_positions(lines, begin, end, other) {
  const in_other = new Set(other);
  const positions = [];
  for (let at = begin; at < end; ++at) {
    if (in_other.has(lines[at])) positions.push(at);
  }
  return positions;
}

/**
 * @param {string[]} a
 * @param {string[]} b
 * @returns {Uint8Array[]} for each of the two, which of its lines are kept
 */
function kept_lines(a, b) {
  const shorter = Math.min(a.length, b.length);
  let head = 0;
  let tail = 0;
  while (head < shorter && a[head] === b[head]) ++head;
  while (head + tail < shorter && a[a.length - 1 - tail] === b[b.length - 1 - tail]) ++tail;
  const [kept_a, kept_b] = [a, b].map(({ length }) => new Uint8Array(length).fill(1).fill(0, head, length - tail));
  const in_a = shared_positions(a, head, a.length - tail, b.slice(head, b.length - tail));
  const in_b = shared_positions(b, head, b.length - tail, in_a.map((at) => a[at]));
  find_common(in_a.map((at) => a[at]), in_b.map((at) => b[at]), (i, j) => {
    kept_a[in_a[i]] = 1;
    kept_b[in_b[j]] = 1;
  });
  return [kept_a, kept_b];
}

/**
 * The changed lines with some context; nothing if the texts are equal.
 * @param {string} before
 * @param {string} after
 * @param {number} context the number of lines on each side of a change
 * @returns {Generator<Row, void>}
 */
export function* diff_rows(before, after, context = kContext) {
  if (before === after) return;
  const a = split_lines(before);
  const b = split_lines(after);
  const [kept_a, kept_b] = kept_lines(a, b);
  let i = 0;
  let j = 0;
  while (i < a.length || j < b.length) {
    let same = 0;
    while (kept_a[i + same] && kept_b[j + same]) ++same;
    const leading = i === 0 && j === 0 ? 0 : Math.min(same, context);
    const is_last = i + same === a.length && j + same === b.length;
    const trailing = is_last ? 0 : Math.min(same - leading, context);
    for (const text of a.slice(i, i + leading)) yield { kind: 'same', text };
    if (leading + trailing < same) yield { kind: 'gap', text: '' };
    for (const text of a.slice(i + same - trailing, i + same)) yield { kind: 'same', text };
    i += same;
    j += same;
    for (const end = i + kBlockMax; i < end && kept_a[i] === 0; ++i) yield { kind: 'removed', text: a[i] };
    for (const end = j + kBlockMax; j < end && kept_b[j] === 0; ++j) yield { kind: 'added', text: b[j] };
  }
}
