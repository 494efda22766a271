// The versions of one key, the newest first. The rows stand still while the user works with them, so that one can be chosen
// on a key that is written many times a second.
import { read } from './api.js';
import { button, el, h, quiet, redraw } from './dom.js';
import { number, size } from './formats.js';
import { read_stamps, show_stamp } from './stamps.js';

/** @typedef {import('./stamps.js').Stamp} Stamp */
/** @typedef {{revision: string, deleted?: boolean, size?: string, has_lease?: boolean, stamp: Stamp}} Change */
/** @typedef {{changes: Change[], more: boolean, compact_revision: number}} Changes */

const kPageChanges = 20;

/**
 * @param {string} key
 * @param {string} before only changes below this revision; '0': the newest
 * @param {AbortSignal} signal
 * @returns {Promise<Changes>}
 */
export async function read_changes(key, before, signal) {
  const answer = await read('browse/history', { key: btoa(key), before, limit: kPageChanges }, signal);
  /** @type {Change[]} */
  const listed = answer.changes ?? [];
  const stamps = await read_stamps(listed.map(({ revision }) => ({ key, revision })), signal);
  const changes = listed.map((change, at) => ({ ...change, stamp: stamps[at] }));
  return { changes, more: Boolean(answer.more), compact_revision: Number(answer.compact_revision ?? 0) };
}

export class HistoryView {
  /**
   * @param {string} key
   * @param {(revision: number) => Promise<void>} open
   * @param {AbortSignal} signal
   */
  constructor(key, open, signal) {
    this.key = key;
    this.open = open;
    this.signal = signal;
    /** @type {Changes} the latest answer */
    this.newest = { changes: [], more: false, compact_revision: 0 };
    this.listed = this.newest;
    this.has_older = false;
    this.opened = 0;
    this.element = h('section', { class: 'past', 'data-key': 'history' });
  }

  /**
   * @param {Changes} newest
   * @param {number} opened the revision that the user has opened, or 0
   */
  show(newest, opened) {
    const is_in_use = opened > 0 || this.has_older || this.element.querySelector('li:hover, li :focus-visible');
    this.newest = newest;
    this.opened = opened;
    const oldest = Number(this.listed.changes.at(-1)?.revision ?? 0);
    const is_compacted = newest.compact_revision > Math.max(this.listed.compact_revision, oldest);
    if (!is_in_use || is_compacted) this.show_newest();
    else this.draw();
    return this.element;
  }

  show_newest() {
    this.listed = this.newest;
    this.has_older = false;
    this.draw();
  }

  async add_older() {
    this.has_older = true;
    const { listed } = this;
    const older = await read_changes(this.key, listed.changes.at(-1)?.revision ?? '0', this.signal);
    if (listed === this.listed) this.listed = { ...older, changes: listed.changes.concat(older.changes) };
    this.draw();
  }

  draw() {
    const { changes, more } = this.listed;
    const has_newer = changes[0]?.revision !== this.newest.changes[0]?.revision;
    redraw(this.element,
      el('div', 'title', el('h2', '', 'History'), has_newer && button('Show newer versions', () => this.show_newest(), 'plain')),
      el('ol', 'history', changes.map((change) => this.row(change))),
      more ? button('Older', () => this.add_older(), 'plain') : quiet('No older versions.'));
  }

  /** @param {Change} change */
  row(change) {
    const revision = Number(change.revision);
    const label = `Revision ${number(revision)}`;
    const properties = { 'data-key': revision, 'aria-current': revision === this.opened && 'true' };
    const stamp = show_stamp(change.stamp);
    if (change.deleted) return h('li', properties, el('span', '', label), stamp, el('span', 'about', 'deleted'));
    const notes = [
      (change.size || !change.has_lease) && size(change.size), // The member does not know the size of old versions with a lease.
      change.has_lease && 'with a lease',
      change.revision === this.newest.changes[0]?.revision && 'current',
    ];
    const about = el('span', 'about', notes.filter(Boolean).join(', '));
    return h('li', properties, button(label, () => this.open(revision), 'plain'), stamp, about);
  }
}
