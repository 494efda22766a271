// The time and the author of a write.
import { call } from './api.js';
import { bytes_of } from './bytes.js';
import { el, h, name_of } from './dom.js';
import { time_text } from './formats.js';

/** @typedef {{unix_ms?: string | number, kind?: string, author?: string}} Stamp What is unknown is left out. */

const kKeyBytesPerCall = 200000; // A member takes that whatever its --max-request-bytes is.
const kAuthorLengthMax = 40;

/**
 * The stamps of writes that the member has just listed, in their order.
 * @param {{key: string, revision: string | undefined}[]} writes at most 4,096
 * @param {AbortSignal} signal
 */
export async function read_stamps(writes, signal) {
  /** @type {Stamp[]} */
  const stamps = [];
  for (let next = 0; next < writes.length;) {
    const request = { keys: /** @type {string[]} */ ([]), revisions: /** @type {unknown[]} */ ([]), serializable: true };
    for (let bytes = 0; next < writes.length && bytes < kKeyBytesPerCall; ++next) {
      const { key, revision } = writes[next];
      request.keys.push(btoa(key));
      request.revisions.push(revision);
      bytes += key.length;
    }
    stamps.push(...(await call('browse/stamps', request, signal)).stamps);
  }
  return stamps;
}

/**
 * As in "2030-01-31 23:59:59 by alice"; null if nothing is known.
 * @param {Stamp} [stamp]
 */
export function show_stamp(stamp) {
  const { unix_ms, kind, author } = stamp ?? {};
  const name = name_of(bytes_of(author), kAuthorLengthMax);
  const who = kind === 'LEASE_EXPIRY' ? 'lease ended' : name && ['by ', name];
  const when = Number(unix_ms) > 0 && h('time', { datetime: new Date(Number(unix_ms)).toISOString() }, time_text(unix_ms));
  return when || who ? el('span', 'stamp', when, when && who && ' ', who) : null;
}
