// Deleting a folder, and the two ways to take a deletion back: its notice, and the list of a folder's deletions.
import { call } from './api.js';
import { end_of, range_of } from './bytes.js';
import { ask, button, buttons, el, h, name_of, notify, quiet, redraw, warning } from './dom.js';
import { ApiError, is_kind } from './errors.js';
import { count } from './formats.js';
import { keep_fresh } from './fresh.js';
import { may_some } from './rights.js';
import { list_deletions } from './undo_calls.js';
import { UndoDialog, sample_list } from './undo_dialog.js';

/** @typedef {import('./api.js').Message} Message */
/** @typedef {{revision: number, keys: import('./undo_calls.js').KeySample}} Deletion */

/**
 * @typedef {object} DeletionPage
 * @property {number} before the page has only lower revisions; 0: it is the newest
 * @property {number} revision up to which the history has been searched
 * @property {Deletion[]} deletions newest first
 * @property {number} continue_before the `before` of the next page; 0: there is none
 * @property {number} compacted
 * @property {boolean} covers_all
 */

const kNamesShown = 5;
const kDeleteTimeoutMs = 60000;
const kDeletionsShown = 20;
const kDeletionsPollMs = 2000;
// A search of the history may take long. list_deletions() itself notices a member that hangs.
const kSearchPatienceMs = 600000;

/**
 * Shows a notice with Undo.
 * @param {import('./dom.js').Child} text
 * @param {number | string} revision of the deletion
 * @param {import('./undo_dialog.js').Deleted} deleted
 */
export function offer_undo(text, revision, deleted) {
  function run() {
    new UndoDialog(Number(revision), deleted).apply(false, deleted.count);
  }
  return notify(text, { offer: { label: 'Undo', run } });
}

// --- deleting a folder ---

/**
 * @param {Message} range
 * @param {string} revision a later write to the range cancels the deletion
 */
async function delete_unless_written(range, revision) {
  const compare = [{ ...range, target: 'MOD', result: 'LESS', mod_revision: String(BigInt(revision) + 1n) }];
  try {
    return await call('kv/txn', { compare, success: [{ request_delete_range: range }] }, undefined, kDeleteTimeoutMs);
  } catch (error) {
    if (!(error instanceof ApiError && error.outcome_unknown)) throw error;
    throw new ApiError(error.kind, `${error.message} The folder may have been deleted. If so, tick Deleted in it to undo that.`);
  }
}

/**
 * Asks, and deletes only the keys that were counted.
 * @param {string} folder
 */
export async function delete_folder(folder) {
  const range = range_of(folder);
  const counted = await call('kv/range', { ...range, keys_only: true, limit: kNamesShown });
  if (!counted.count) throw new Error('The folder has no keys.');
  const keys = count(counted.count, 'key');
  const names = counted.kvs.map((/** @type {Message} */ pair) => pair.key);
  const text = [el('p', '', 'Everything in ', el('code', '', name_of(folder) ?? 'the whole store'), ':'),
    sample_list({ count: Number(counted.count), names }), quiet('You can undo this until the history is compacted.')];
  if (!(await ask(`Delete ${keys}?`, text, `Delete ${keys}`, true))) return;
  const answer = await delete_unless_written(range, counted.header.revision);
  if (!answer.succeeded) throw new Error('The folder changed after it was counted. Nothing was deleted.');
  const { deleted } = answer.responses[0].response_delete_range;
  // Without a deletion, the revision is that of another client's write.
  if (!deleted) throw new Error('Another client has deleted the keys meanwhile.');
  offer_undo(`Deleted ${count(deleted, 'key')}.`, answer.header.revision,
    { prefix: folder, is_folder: true, count: Number(deleted) });
}

// --- the list of deletions ---

/**
 * Searches only the revisions that `known` has not seen, so that a poll is cheap.
 * @param {string} folder
 * @param {number} before
 * @param {DeletionPage | null} known
 * @param {AbortSignal} signal
 * @returns {Promise<DeletionPage>}
 */
async function load_deletions(folder, before, known, signal) {
  const page = /** @type {DeletionPage} */ ({ ...await list_deletions(folder, known?.revision ?? 0, before, signal), before });
  if (!known || page.continue_before > 0) return page;
  // The cluster has been restored to an earlier state, or the user's permissions have changed.
  if (page.revision < known.revision || page.covers_all !== known.covers_all) return load_deletions(folder, before, null, signal);
  const all = [...page.deletions, ...known.deletions.filter(({ revision }) => revision > page.compacted)];
  const deletions = all.slice(0, kDeletionsShown);
  const older = all.length > kDeletionsShown ? deletions[kDeletionsShown - 1].revision : known.continue_before;
  return { ...page, deletions, continue_before: older > page.compacted + 1 ? older : 0 };
}

/**
 * @param {Deletion} deletion
 * @param {boolean} may_undo
 */
function deletion_row({ revision, keys }, may_undo) {
  const undo = may_undo && button('Undo', () => new UndoDialog(revision).preview());
  const title = el('p', '', el('strong', '', `Revision ${revision}`), ` deleted ${count(keys.count, 'key')} here`);
  return h('li', { class: 'card', 'data-key': revision }, el('div', '', title, sample_list(keys)), undo);
}

/**
 * @param {string} folder
 * @param {DeletionPage} page
 * @param {(before: number) => Promise<void>} go_to
 */
function deletion_list(folder, page, go_to) {
  const may_undo = may_some('WRITE', folder, end_of(folder));
  const searched = page.continue_before > 0 ? ` in revision ${page.continue_before} or later` : '';
  const is_history_cut = page.continue_before === 0 && page.compacted > 0;
  return [
    page.deletions.length === 0 && quiet(page.before > 0 ? `No further deletion${searched}.` : `No deletion${searched}.`),
    el('ol', '', page.deletions.map((deletion) => deletion_row(deletion, may_undo))),
    is_history_cut && quiet(`Revisions up to ${page.compacted} are compacted. Only etcdctl undo with a backup can undo them.`),
    !page.covers_all && quiet('This covers only the keys that you may read.'),
    buttons(page.before > 0 && button('Newest', () => go_to(0)),
      page.continue_before > 0 && button('Older', () => go_to(page.continue_before))),
  ];
}

/**
 * The revisions that deleted keys in a folder, kept fresh until `signal` aborts.
 * @param {string} folder
 * @param {AbortSignal} signal
 */
export function show_deletions(folder, signal) {
  const body = el('div', '', quiet('Searching the history…'));
  /** @type {DeletionPage | null} */
  let shown = null;
  let before = 0;

  /** @param {number} revision */
  function go_to(revision) {
    before = revision;
    return refresh();
  }

  /** @param {DeletionPage} page */
  function draw(page) {
    shown = page;
    redraw(body, deletion_list(folder, page, go_to));
  }

  /** @param {Error} error */
  function fail(error) {
    if (is_kind(error, 'denied', 'login')) shown = null;
    if (!shown) redraw(body, warning(error.message));
  }

  const load = () => load_deletions(folder, before, shown?.before === before ? shown : null, signal);
  const refresh = keep_fresh({ load, draw, fail, interval_ms: kDeletionsPollMs, patience_ms: kSearchPatienceMs, signal });
  return el('div', 'deletions', el('h1', '', 'Deletions in ', el('code', '', name_of(folder) ?? 'all keys')), body);
}
