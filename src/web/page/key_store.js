// Reads and conditional writes of one key.
import { call, read } from './api.js';
import { bytes_of } from './bytes.js';
import { ApiError, UnansweredWrite } from './errors.js';

/** @typedef {import('./api.js').Message} Message */
/**
 * @typedef {object} Pair One version of a key.
 * @property {string} value
 * @property {number} mod the revision that wrote it; 0: the key does not exist
 * @property {number} created
 * @property {number} version
 * @property {string} lease its ID in decimal; '': none
 */
/** @typedef {{value: string, lease: string}} Write */

/** @type {Pair} */
export const kMissing = { value: '', mod: 0, created: 0, version: 0, lease: '' };

/**
 * @param {Message} range the response for one key
 * @returns {Pair}
 */
function pair_in(range) {
  const kv = range.kvs?.[0];
  if (!kv) return kMissing;
  return {
    value: bytes_of(kv.value),
    mod: Number(kv.mod_revision),
    created: Number(kv.create_revision),
    version: Number(kv.version),
    lease: kv.lease ?? '',
  };
}

/**
 * @param {string} key
 * @param {number} revision of the store
 * @param {AbortSignal} [signal]
 */
export async function read_pair(key, revision, signal) {
  return pair_in(await read('kv/range', { key: btoa(key), revision }, signal));
}

/**
 * The version that revision `mod` wrote. If a compaction has kept it, it can be read only at the compaction's revision.
 * @param {string} key
 * @param {number} mod
 * @param {number} compact_revision
 * @param {AbortSignal} [signal]
 */
export async function read_version(key, mod, compact_revision, signal) {
  const pair = await read_pair(key, Math.max(mod, compact_revision), signal);
  if (pair.mod !== mod) throw new ApiError('compacted');
  return pair;
}

/**
 * @param {string} lease
 * @param {AbortSignal} [signal]
 * @returns {Promise<number>} negative if the lease has ended
 */
export async function seconds_left(lease, signal) {
  return Number((await call('lease/timetolive', { ID: lease }, signal)).TTL ?? 0);
}

/**
 * @param {string} key
 * @param {Pair} pair
 */
const is_still = (key, pair) => ({ key: btoa(key), target: 'MOD', result: 'EQUAL', mod_revision: pair.mod });

/**
 * @param {string} key
 * @param {Pair} pair
 */
const has_lease_of = (key, pair) => ({ key: btoa(key), target: 'LEASE', result: 'EQUAL', lease: pair.lease || '0' });

/**
 * @param {string} key
 * @param {Pair | null} base the version to delete; null: any
 * @returns {Promise<{outcome: 'deleted' | 'changed' | 'missing', revision: number}>}
 */
export async function delete_key(key, base) {
  const answer = await call('kv/txn', {
    compare: base ? [is_still(key, base)] : [],
    success: [{ request_delete_range: { key: btoa(key) } }],
    failure: [{ request_range: { key: btoa(key), keys_only: true } }],
  });
  const { response_delete_range, response_range } = answer.responses[0];
  const revision = Number(answer.header.revision);
  if (response_delete_range?.deleted) return { outcome: 'deleted', revision };
  return { outcome: response_range?.kvs ? 'changed' : 'missing', revision };
}

/** Puts one key, a request at a time. It remembers writes that got no answer, so that it takes none for another client's. */
export class Writer {
  /** @param {string} key */
  constructor(key) {
    this.key = key;
    /** @type {Write[]} */
    this.unanswered = [];
  }

  /** Whether a write has been sent whose outcome is not known. */
  is_in_doubt() {
    return this.unanswered.length > 0;
  }

  /** @param {Pair} pair */
  has_sent(pair) {
    return pair.mod > 0 && this.unanswered.some(({ value, lease }) => value === pair.value && lease === pair.lease);
  }

  /**
   * Replaces `base`, unless another client has changed the key.
   * @param {Pair} base
   * @param {Write} write
   * @param {boolean} overwrites also replaces later values, as a busy key needs, but never another lease than that of `base`
   * @returns {Promise<{is_saved: boolean, pair: Pair}>} with the key's version afterwards
   */
  async put(base, write, overwrites = false) {
    // Only a key that has changed again gets the unconditional request, which could arrive after a later Save and replace it.
    let answer = await this.send(base, write, false);
    if (!answer.succeeded && overwrites) answer = await this.send(base, write, true);
    const pair = pair_in(answer.responses.at(-1).response_range);
    if (!answer.succeeded && !this.has_sent(pair)) return { is_saved: false, pair };
    this.unanswered = [];
    if (answer.succeeded) return { is_saved: true, pair: { ...pair, value: write.value } };
    if (pair.value === write.value && pair.lease === write.lease) return { is_saved: true, pair };
    return this.put(pair, write);
  }

  /**
   * @param {Pair} base
   * @param {Write} write
   * @param {boolean} overwrites
   */
  async send(base, write, overwrites) {
    const key = btoa(this.key);
    // Naming a lease needs the permission to write all of its keys. Keeping it does not.
    const lease = write.lease && write.lease === base.lease ? { ignore_lease: true } : { lease: write.lease || '0' };
    this.unanswered.push(write);
    try {
      const answer = await call('kv/txn', {
        compare: [overwrites ? has_lease_of(this.key, base) : is_still(this.key, base)],
        success: [{ request_put: { key, value: btoa(write.value), ...lease } }, { request_range: { key, keys_only: true } }],
        failure: [{ request_range: { key } }],
      });
      this.unanswered.pop();
      return answer;
    } catch (error) {
      if (is_unanswered(error)) throw new UnansweredWrite(error);
      this.unanswered.pop();
      throw error;
    }
  }
}

/**
 * @param {unknown} error
 * @returns {error is ApiError}
 */
export const is_unanswered = (error) => error instanceof ApiError && error.outcome_unknown;
