// The entries of a folder, or the results of a search, as far as they are loaded. A call covers a range of names and replaces
// the entries of that range. Unlike a watch, polling transfers no values, and works with partial permissions and
// without a quorum.
import { read } from './api.js';
import { bytes_of } from './bytes.js';
import { read_stamps } from './stamps.js';

/**
 * @typedef {object} Entry
 * @property {string} name a whole key, or a folder with its slash
 * @property {boolean} [folder]
 * @property {string} [keys] in the folder
 * @property {string} [size] of the value
 * @property {string} [mod_revision] of the last write or, for a deleted key, of the deletion
 * @property {import('./stamps.js').Stamp} [stamp] of that revision
 */
/** @typedef {{entries: Entry[], end: string | null}} Page `end` is the last name that the page covers; null: all the rest. */

const kPageEntries = 200;
const kEntriesAbove = 50; // of the first visible one, which a refresh also covers
const kSweepEntries = 1000;
const kSweepCalls = 10; // in one refresh; each scans up to 20,000 keys in about a millisecond
const kScansMax = 50; // search calls in a row that do not fill a page, before the user must ask for more

export class Listing {
  /**
   * @param {string} folder
   * @param {string} contains
   * @param {boolean} deleted
   */
  constructor(folder, contains, deleted) {
    this.query = { prefix: btoa(folder), delimiter: btoa('/'), contains: btoa(contains), deleted };
    this.is_search = contains !== '' || deleted;
    /** @type {Entry[]} sorted by name */
    this.entries = [];
    /** @type {string | null} the last name that the entries cover; '': nothing is loaded; null: everything is */
    this.end = '';
    /** The live keys of the folder, at any depth. */
    this.total = 0;
    this.scans = 0;
    this.swept_to = '';
    /** @type {Promise<void> | null} the extend() or refresh() in progress; they must not overlap */
    this.running = null;
  }

  /** Whether a search has run for so long that it waits for resume(). */
  is_paused() {
    return this.end !== null && this.scans >= kScansMax;
  }

  resume() {
    this.scans = 0;
  }

  /**
   * Loads the next page. REQUIRES: not everything is loaded.
   * @param {AbortSignal} signal
   */
  async extend(signal) {
    const page = await this.load(this.end ?? '', kPageEntries, signal);
    this.entries = this.entries.concat(page.entries);
    this.end = page.end;
    this.scans = this.is_search && page.entries.length < kPageEntries ? this.scans + 1 : 0;
  }

  /**
   * Reloads a bounded part. For a folder, that is the part on the screen. A search can find a new match anywhere, also between
   * two visible ones that are a million keys apart, so successive refreshes sweep through all that it has scanned.
   * @param {number} first_visible a position in `entries`
   * @param {AbortSignal} signal
   */
  async refresh(first_visible, signal) {
    if (!this.is_search) {
      await this.reload(this.entries[first_visible - kEntriesAbove]?.name ?? '', 2 * kPageEntries, signal);
      return;
    }
    for (let calls = 0; calls < kSweepCalls; ++calls) {
      this.swept_to = await this.reload(this.swept_to, kSweepEntries, signal);
      if (this.swept_to === '') return;
    }
  }

  /**
   * @param {string} after
   * @param {number} limit
   * @param {AbortSignal} signal
   * @returns {Promise<string>} the name after which the next reload continues; '' at the end of what is loaded
   */
  async reload(after, limit, signal) {
    const page = await this.load(after, limit, signal);
    const { end } = this;
    const found = page.entries.filter(({ name }) => end === null || name <= end);
    const before = this.entries.filter(({ name }) => name <= after);
    const behind = this.entries.filter(({ name }) => page.end !== null && name > page.end);
    const added = before.length + found.length + behind.length - this.entries.length;
    const is_at_end = page.end === null || (end !== null && page.end >= end);
    // A million more may follow so many new entries. The list ends here then, and grows again as the user scrolls.
    if (added >= kPageEntries && !is_at_end) {
      this.entries = before.concat(found);
      this.end = page.end;
      return '';
    }
    this.entries = before.concat(found, behind);
    return is_at_end ? '' : page.end ?? '';
  }

  /**
   * @param {string} after
   * @param {number} limit
   * @param {AbortSignal} signal
   * @returns {Promise<Page>}
   */
  async load(after, limit, signal) {
    const answer = await read('browse/list', { ...this.query, after: btoa(after), limit }, signal);
    /** @type {Entry[]} */
    const listed = answer.entries ?? [];
    this.total = Number(answer.keys ?? 0);
    const entries = listed.map((entry) => ({ ...entry, name: bytes_of(entry.name) }));
    const keys = entries.filter((entry) => !entry.folder);
    const stamps = await read_stamps(keys.map(({ name, mod_revision }) => ({ key: name, revision: mod_revision })), signal);
    keys.forEach((entry, at) => (entry.stamp = stamps[at]));
    return { entries, end: answer.more ? bytes_of(answer.last_scanned ?? listed.at(-1)?.name) : null };
  }
}
