// Imports a file into a folder. The member reads the records, a piece of the file at a time (web/transfer/import_page.h). The
// whole file is sent twice: to check it for the preview, and then to write it.
import { send } from './api.js';
import { bytes_of, show } from './bytes.js';
import { armed, ask, button, buttons, el, field, fill, h, name_of, notify, quiet, select, warning } from './dom.js';
import { ApiError, error_for, is_abort, PartialWrite } from './errors.js';
import { count, number, size } from './formats.js';
import { sample_list } from './undo_dialog.js';

/** @typedef {{file: File, folder: string, encoding: string, leased: boolean}} Source */
/** @typedef {{count: number, names: string[]}} Tally The names are the first few, in base64. */
/**
 * @typedef {object} Pass What has been done of a file.
 * @property {number} bytes
 * @property {number} line the next one
 * @property {Record<string, Tally>} keys by effect
 * @property {Map<string, {line: number, effect: string}>} latest of a check: the last line of each key so far
 * @property {Set<number>} superseded lines whose key a later line has too; they are not written
 * @property {number} revision at which the check began; keys that were written later stay as they are
 * @property {Error} [error] why the rest was not done; without one, the user has stopped it
 */

const kFirstPieceBytes = 256 * 1024;
const kNamesMax = 5;
const kNewline = 0x0a;
const kSpace = 0x20;
// The time limit of a request grows with its piece, which must be uploaded first.
const kPieceTimeoutMs = 10000;
const kSlowBytesPerMs = 100;

const kEffectLabels = {
  new: 'New',
  overwritten: 'Overwritten',
  made_permanent: 'Overwritten, and made permanent: they lose their lease',
  unreadable: 'New or overwritten (you may not read them)',
  unchanged: 'Skipped, because they have this value already',
  written_since: 'Skipped, because they have changed since the preview',
  leased: 'Skipped, because they had a lease',
  outside: 'Skipped, because they are outside this folder',
};
// The member's errors name the options of etcdctl, so the choices do too.
const kEncodings = [
  ['', 'As etcdctl export writes them'],
  ['base64', 'In base64 (--encoding=base64)'],
  ['text', 'Text, even if like base64 (--encoding=text)'],
];

/** @param {Pass} pass */
const written = ({ keys }) => keys.new.count + keys.overwritten.count + keys.made_permanent.count + keys.unreadable.count;

/** @param {Pass} pass */
const skipped = ({ keys }) => keys.unchanged.count + keys.written_since.count + keys.leased.count + keys.outside.count;

/**
 * Counts a key that the file repeats only by its last line.
 * @param {Pass} pass
 * @param {[number, string, string][]} selected the line, key and effect of each record that the member has counted
 */
function drop_repeats({ keys, latest, superseded }, selected) {
  for (const [line, key, effect] of selected) {
    const earlier = latest.get(key);
    latest.set(key, { line, effect });
    if (!earlier) continue;
    superseded.add(earlier.line);
    const tally = keys[earlier.effect];
    --tally.count;
    if (earlier.effect !== effect) tally.names = tally.names.filter((name) => name !== key);
  }
}

/**
 * Overwrites lines with spaces, so that the others keep their numbers and positions.
 * @param {Uint8Array} piece
 * @param {number} first_line
 * @param {Set<number>} lines
 */
function blank_lines(piece, first_line, lines) {
  for (let begin = 0, line = first_line; begin < piece.length; ++line) {
    const end = piece.indexOf(kNewline, begin) + 1 || piece.length + 1;
    if (lines.has(line)) piece.fill(kSpace, begin, end - 1);
    begin = end;
  }
}

/**
 * Sends the next piece, and adds its result to `pass`.
 * @param {Source} source
 * @param {boolean} writes
 * @param {Pass} pass
 * @param {number} piece_bytes
 * @returns {Promise<number>} the size of the piece after it
 */
async function send_piece({ file, folder, encoding, leased }, writes, pass, piece_bytes) {
  const end = pass.bytes + piece_bytes;
  const body = await file.slice(pass.bytes, end).arrayBuffer().catch(() => {
    throw new Error('The file cannot be read, or has changed since it was chosen.');
  });
  if (writes) blank_lines(new Uint8Array(body), pass.line, pass.superseded);
  const query = new URLSearchParams({
    prefix: btoa(folder),
    checked_at: String(writes ? pass.revision : 0),
    encoding,
    line: String(pass.line),
    leased: String(leased),
    write: String(writes),
    last: String(end >= file.size),
  });
  const answer = await send('import?' + query, { method: 'POST', body }, kPieceTimeoutMs + body.byteLength / kSlowBytesPerMs);
  pass.bytes += answer.bytes;
  pass.line = answer.line;
  for (const [effect, tally] of Object.entries(pass.keys)) {
    tally.count += answer.keys[effect].count;
    tally.names = [...new Set([...tally.names, ...answer.keys[effect].names])].slice(0, kNamesMax);
  }
  drop_repeats(pass, answer.selected);
  if (!writes) pass.revision ||= answer.revision;
  if (answer.error) throw error_for(answer.error);
  return answer.next_bytes;
}

/**
 * A modal dialog with a progress bar. Stop and Escape only set `is_stopped`.
 * @param {string} title
 */
function open_progress(title) {
  const text = h('p', { role: 'status' });
  const bar = h('progress', { 'aria-label': title });
  const content = [el('h2', '', title), text, bar, buttons(armed(button('Stop', stop)))];
  const dialog = h('dialog', { 'aria-label': title, tabindex: '-1', oncancel: stop }, content);
  const progress = { text, bar, dialog, is_stopped: false };
  /** @param {Event} event */
  function stop(event) {
    event.preventDefault();
    progress.is_stopped = true;
    fill(text, 'Stopping…');
  }
  document.body.append(dialog);
  dialog.showModal();
  dialog.focus();
  return progress;
}

/** @param {Event} event */
function confirm_leaving(event) {
  event.preventDefault();
}

/**
 * Sends the file until its end, an error or the user's stop. A stop awaits the current piece, so that the counts are exact.
 * @param {Source} source
 * @param {Pass} [checked] with it, the file is written
 * @returns {Promise<Pass>}
 */
async function send_file(source, checked) {
  const writes = Boolean(checked);
  const keys = Object.fromEntries(Object.keys(kEffectLabels).map((effect) => [effect, { count: 0, names: [] }]));
  /** @type {Pass} */
  const pass = { superseded: new Set(), revision: 0, ...checked, bytes: 0, line: 1, keys, latest: new Map() };
  const progress = open_progress(writes ? 'Importing' : 'Checking the file');
  if (writes) window.addEventListener('beforeunload', confirm_leaving);
  try {
    let piece_bytes = kFirstPieceBytes;
    while (pass.bytes < source.file.size && !progress.is_stopped) {
      fill(progress.text, `${count(written(pass) + skipped(pass), 'key')}, ${size(pass.bytes)} of ${size(source.file.size)}`);
      progress.bar.value = pass.bytes / source.file.size;
      piece_bytes = await send_piece(source, writes, pass, piece_bytes);
    }
  } catch (error) {
    pass.error = /** @type {Error} */ (error);
  }
  window.removeEventListener('beforeunload', confirm_leaving);
  progress.dialog.close();
  progress.dialog.remove();
  if (is_abort(pass.error)) throw pass.error;
  return pass;
}

/**
 * The number of keys of each effect, with their first names.
 * @param {Pass} pass
 */
function preview(pass) {
  const rows = Object.entries(kEffectLabels).filter(([effect]) => pass.keys[effect].count > 0).map(([effect, label]) => {
    const { count: keys, names } = pass.keys[effect];
    return [
      el('dt', '', `${label}: ${count(keys, 'key')}`),
      names.map((name) => el('dd', '', el('code', '', name_of(bytes_of(name))))),
      keys > names.length && el('dd', 'quiet', `and ${number(keys - names.length)} more`),
    ];
  });
  const repeats = pass.superseded.size;
  return [rows.length > 0 ? el('dl', 'effects', rows) : quiet('The file has no records.'),
    repeats > 0 && quiet(`The file repeats keys. The last line of each counts, so ${count(repeats, 'line')} will be left out.`)];
}

/**
 * Asks for a file until one passes the check and has something to write. The form keeps its choices meanwhile.
 * @param {string} folder
 * @returns {Promise<{source: Source, checked: Pass} | null>} null if the user gives up
 */
async function choose_file(folder) {
  const fields = [
    field('File', 'file', { type: 'file', required: true }),
    select('Keys and values', 'encoding', kEncodings),
    el('label', 'check', h('input', { type: 'checkbox', name: 'leased' }), 'Also keys that had a lease, without the lease'),
  ];
  const problem = el('div');
  for (;;) {
    const input = await ask(`Import into ${show(folder) || 'the whole store'}`, [problem, fields], 'Check');
    if (!input) return null;
    const source = { file: input.file, folder, encoding: input.encoding, leased: Boolean(input.leased) };
    const checked = await send_file(source);
    if (checked.error instanceof ApiError && checked.error.kind === 'login') throw checked.error;
    if (checked.error) fill(problem, warning('Nothing was imported.', h('br'), checked.error.message));
    else if (checked.bytes < source.file.size) return null;
    else if (written(checked) === 0) fill(problem, warning('There is nothing to import.'), preview(checked));
    else return { source, checked };
  }
}

/**
 * How far an import got that did not reach the end.
 * @param {Pass} pass
 */
function stop_text(pass) {
  const is_uncertain = pass.error instanceof ApiError && pass.error.outcome_unknown;
  return [
    `The import stopped at line ${pass.line}, after it wrote ${count(written(pass), 'key')}.`,
    is_uncertain && 'Some of the next keys may have been written too.',
    'To continue, import the file again.',
    pass.error?.message,
  ].filter(Boolean).join(' ');
}

/** @param {string} folder */
export async function import_folder(folder) {
  const chosen = await choose_file(folder);
  if (!chosen) return;
  const { source, checked } = chosen;
  const keys = count(written(checked), 'key');
  if (!(await ask(`Import ${keys}?`, preview(checked), `Import ${keys}`, written(checked) > checked.keys.new.count))) return;
  const pass = await send_file(source, checked);
  if (pass.bytes < source.file.size) throw new PartialWrite(stop_text(pass));
  const text = `Imported ${count(written(pass), 'key')}` + (skipped(pass) > 0 ? ` and skipped ${number(skipped(pass))}.` : '.');
  const { count: spared, names } = pass.keys.written_since;
  if (spared === 0) notify(text);
  else notify([text, ' Changed since the preview, and left alone:', sample_list({ count: spared, names })], { kind: 'bad' });
}
