// Deleting a folder, and the notice that takes a deletion back.
import { call } from './api.js';
import { range_of } from './bytes.js';
import { ask, el, name_of, notify, quiet, warning } from './dom.js';
import { UnansweredWrite } from './errors.js';
import { count } from './formats.js';
import { is_unanswered } from './key_store.js';
import { UndoDialog, sample_list } from './undo_dialog.js';

/** @typedef {import('./api.js').Message} Message */

const kNamesShown = 5;
const kPrefixBytesMax = 1000; // It is sent in an address.
const kDeleteTimeoutMs = 60000;

/**
 * Shows a notice with Undo.
 * @param {import('./dom.js').Child} text
 * @param {number | string} revision of the deletion
 * @param {import('./undo_dialog.js').Deleted} deleted
 */
export function offer_undo(text, revision, deleted) {
  function run() {
    new UndoDialog(Number(revision), deleted.prefix.slice(0, kPrefixBytesMax), deleted).apply(false, deleted.count);
  }
  return notify(text, { offer: { label: 'Undo', run } });
}

/**
 * @param {Message} range
 * @param {string | null} revision a key that was created later cancels the deletion; null: nothing does
 */
async function delete_range(range, revision) {
  const is_old = { ...range, target: 'CREATE', result: 'LESS', create_revision: String(BigInt(revision ?? 0) + 1n) };
  const compare = revision ? [is_old] : [];
  try {
    return await call('kv/txn', { compare, success: [{ request_delete_range: range }] }, undefined, kDeleteTimeoutMs);
  } catch (error) {
    if (!is_unanswered(error)) throw error;
    throw new UnansweredWrite(error, 'The folder may have been deleted. If so, tick Deleted in it to undo that.');
  }
}

/**
 * @param {string} folder
 * @param {Message} range
 */
async function count_keys(folder, range) {
  const counted = await call('kv/range', { ...range, keys_only: true, limit: kNamesShown });
  if (!counted.count) throw new Error('The folder has no keys.');
  const names = counted.kvs.map((/** @type {Message} */ pair) => pair.key);
  const text = [el('p', '', 'Everything in ', el('code', '', name_of(folder) ?? 'the whole store'), ':'),
    sample_list({ count: Number(counted.count), names }), quiet('You can undo this until the history is compacted.')];
  return { keys: count(counted.count, 'key'), text, revision: counted.header.revision };
}

/**
 * Asks, and deletes the keys that were counted. If others have been created meanwhile, it asks again.
 * @param {string} folder
 */
export async function delete_folder(folder) {
  const range = range_of(folder);
  const { keys, text, revision } = await count_keys(folder, range);
  if (!(await ask(`Delete ${keys}?`, text, `Delete ${keys}`, true))) return;
  let answer = await delete_range(range, revision);
  if (!answer.succeeded) {
    const now = await count_keys(folder, range);
    const news = warning(`Nothing was deleted, because keys were created meanwhile. The folder now has ${now.keys}.`);
    if (!(await ask('Delete the new keys too?', [news, now.text], 'Delete anyway', true))) return;
    answer = await delete_range(range, null);
  }
  const { deleted } = answer.responses[0].response_delete_range;
  // Without a deletion, the revision is that of another client's write.
  if (!deleted) throw new Error('Another client has deleted the keys meanwhile.');
  offer_undo(`Deleted ${count(deleted, 'key')}.`, answer.header.revision,
    { prefix: folder, is_folder: true, count: Number(deleted) });
}
