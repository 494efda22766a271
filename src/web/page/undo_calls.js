// The member's routes below /ui/undo/ (src/web/undo/undo_pages.h), which run the code of `etcdctl undo`.
import { json_lines } from './api.js';
import { hex2 } from './bytes.js';
import { ApiError, error_for } from './errors.js';

/** @typedef {import('./api.js').Message} Message */
/** @typedef {{count: number, names: string[]}} KeySample A number of keys, and the first few in base64. */
/** @typedef {{folder: string, search: string, before: number}} DeletionQuery `before` 0 is no bound. */

// The member sends a line several times a second, however long the work takes.
const kListSilenceMs = 4000;
const kUndoSilenceMs = 10000;

/**
 * @param {string} path
 * @param {object} options
 * @param {string} options.method
 * @param {AbortSignal} options.signal also ends the member's work
 * @param {number} options.silence_ms
 * @param {(keys: number) => void} [options.on_progress]
 * @returns {Promise<Message>} the member's report; its `error`, if any, is an ApiError
 */
async function follow(path, { method, signal, silence_ms, on_progress }) {
  signal.throwIfAborted();
  const connection = new AbortController();
  const disconnect = () => connection.abort();
  signal.addEventListener('abort', disconnect, { signal: connection.signal });
  let silence = setTimeout(disconnect, silence_ms);
  try {
    for await (const line of json_lines('undo/' + path, { method, signal: connection.signal })) {
      if (line.done) return { ...line, error: line.error && error_for(line.error) };
      clearTimeout(silence);
      silence = setTimeout(disconnect, silence_ms);
      on_progress?.(line.keys);
    }
  } catch (error) {
    if (error instanceof ApiError || signal.aborted) throw error;
  } finally {
    clearTimeout(silence);
    disconnect();
  }
  throw new ApiError('unreachable');
}

/** @param {string} bytes */
const escaped = (bytes) => bytes.replace(/\W/g, (byte) => '%' + hex2(byte));

/**
 * The latest revisions that deleted keys in a folder.
 * @param {DeletionQuery} query
 * @param {number} after only higher revisions
 * @param {AbortSignal} signal
 */
export async function list_deletions({ folder, search, before }, after, signal) {
  const path = `deletions?prefix=${escaped(folder)}&search=${escaped(search)}&after=${after}&before=${before}`;
  const list = await follow(path, { method: 'GET', signal, silence_ms: kListSilenceMs });
  if (list.error) throw list.error;
  return list;
}

/**
 * @param {number} revision
 * @param {string} prefix of the keys that are covered
 * @param {AbortSignal} signal
 * @param {(keys: number) => void} on_progress
 */
export async function preview_undo(revision, prefix, signal, on_progress) {
  const path = `preview?revision=${revision}&prefix=${escaped(prefix)}`;
  const plan = await follow(path, { method: 'GET', signal, silence_ms: kUndoSilenceMs, on_progress });
  if (plan.error) throw plan.error;
  return plan;
}

/**
 * An undo that fails midway resolves too, with its counts and an `error`.
 * @param {number} revision
 * @param {string} prefix of the keys that are covered
 * @param {boolean} drops_ended_leases
 * @param {AbortSignal} signal
 * @param {(keys: number) => void} on_progress
 */
export function apply_undo(revision, prefix, drops_ended_leases, signal, on_progress) {
  const path = `apply?revision=${revision}&prefix=${escaped(prefix)}&leased=${Number(drops_ended_leases)}`;
  return follow(path, { method: 'POST', signal, silence_ms: kUndoSilenceMs, on_progress });
}
