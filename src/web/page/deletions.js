// The list of a folder's deletions, with its search. The rows stand still while the user points at them.
import { end_of, from_text } from './bytes.js';
import { button, buttons, el, h, name_of, quiet, redraw, warning } from './dom.js';
import { is_kind } from './errors.js';
import { count } from './formats.js';
import { keep_fresh } from './fresh.js';
import { may_some } from './rights.js';
import { show_stamp } from './stamps.js';
import { list_deletions } from './undo_calls.js';
import { UndoDialog, sample_list } from './undo_dialog.js';

/** @typedef {import('./undo_calls.js').DeletionQuery} Query */
/** @typedef {{revision: number, keys: import('./undo_calls.js').KeySample, stamp: import('./stamps.js').Stamp}} Deletion */

/**
 * @typedef {object} DeletionPage
 * @property {Query} query
 * @property {number} revision up to which the history has been searched
 * @property {Deletion[]} deletions newest first
 * @property {number} continue_before the `before` of the next page; 0: there is none
 * @property {number} compacted
 * @property {boolean} covers_all
 */

const kDeletionsShown = 20;
const kDeletionsPollMs = 2000;
// A search of the history may take long. list_deletions() itself notices a member that hangs.
const kSearchPatienceMs = 600000;

/**
 * Searches only the revisions that `known` has not seen, so that a poll is cheap.
 * @param {Query} query
 * @param {DeletionPage | null} known
 * @param {AbortSignal} signal
 * @returns {Promise<DeletionPage>}
 */
async function load_deletions(query, known, signal) {
  const page = /** @type {DeletionPage} */ ({ ...await list_deletions(query, known?.revision ?? 0, signal), query });
  if (!known || page.continue_before > 0) return page;
  // The cluster has been restored to an earlier state, or the user's permissions have changed.
  if (page.revision < known.revision || page.covers_all !== known.covers_all) return load_deletions(query, null, signal);
  const all = [...page.deletions, ...known.deletions.filter(({ revision }) => revision > page.compacted)];
  const deletions = all.slice(0, kDeletionsShown);
  const older = all.length > kDeletionsShown ? deletions[kDeletionsShown - 1].revision : known.continue_before;
  return { ...page, deletions, continue_before: older > page.compacted + 1 ? older : 0 };
}

/**
 * @param {string} folder
 * @param {Deletion} deletion
 * @param {boolean} may_undo
 */
function deletion_row(folder, { revision, keys, stamp }, may_undo) {
  const undo = may_undo && button('Undo', () => new UndoDialog(revision, folder).preview());
  const title = el('p', '', el('strong', '', `Revision ${revision}`), ` deleted ${count(keys.count, 'key')} here `,
    show_stamp(stamp));
  return h('li', { class: 'card', 'data-key': revision }, el('div', '', title, sample_list(keys)), undo);
}

/**
 * @param {DeletionPage} page
 * @param {(before: number) => void} go_to
 */
function deletion_list(page, go_to) {
  const { folder, search, before } = page.query;
  const may_undo = may_some('WRITE', folder, end_of(folder));
  const searched = page.continue_before > 0 ? ` in revision ${page.continue_before} or later` : '';
  const is_history_cut = page.continue_before === 0 && page.compacted > 0;
  return [
    page.deletions.length === 0 && quiet(`No ${before > 0 ? 'further ' : ''}deletion${search && ' matches'}${searched}.`),
    el('ol', '', page.deletions.map((deletion) => deletion_row(folder, deletion, may_undo))),
    is_history_cut && quiet(`Revisions up to ${page.compacted} are compacted. Only etcdctl undo with a backup can undo them.`),
    !page.covers_all && quiet('This covers only the keys that you may read.'),
    buttons(before > 0 && button('Newest', () => go_to(0)),
      page.continue_before > 0 && button('Older', () => go_to(page.continue_before))),
  ];
}

class Deletions {
  /**
   * @param {string} folder
   * @param {AbortSignal} signal
   */
  constructor(folder, signal) {
    this.folder = folder;
    this.loading = new AbortController();
    /** @type {DeletionPage | null} the latest answer */
    this.newest = null;
    /** @type {DeletionPage | null} */
    this.listed = null;
    this.search = h('input', { type: 'search', placeholder: 'Key or author contains…', 'aria-label': 'Search deletions',
      autocomplete: 'off', autocapitalize: 'off', spellcheck: 'false', maxlength: 200, oninput: () => this.go_to(0) });
    this.news = el('div', 'newer');
    this.body = el('div', '', quiet('Searching the history…'));
    this.element = el('div', 'deletions', el('h1', '', 'Deletions in ', el('code', '', name_of(folder) ?? 'all keys')),
      this.search, this.news, this.body);
    signal.addEventListener('abort', () => this.loading.abort());
    this.go_to(0);
  }

  /** @param {number} before */
  go_to(before) {
    this.loading.abort();
    this.loading = new AbortController();
    this.newest = null;
    const query = { folder: this.folder, search: from_text(this.search.value.trim()), before };
    keep_fresh({
      load: (signal) => load_deletions(query, this.newest, signal),
      draw: (page) => this.receive(page),
      fail: (error) => this.fail(error),
      interval_ms: kDeletionsPollMs,
      patience_ms: kSearchPatienceMs,
      signal: this.loading.signal,
    });
  }

  /** @param {DeletionPage} page */
  receive(page) {
    const { listed } = this;
    this.newest = page;
    const is_in_use = this.body.querySelector('ol:hover, li :focus-visible') || document.querySelector('dialog');
    const has_newer = listed?.query === page.query && page.deletions[0]?.revision > listed.deletions[0]?.revision;
    if (is_in_use && has_newer) redraw(this.news, button('Show newer deletions', () => this.draw(), 'plain'));
    else this.draw();
    if (listed && listed.query.before !== page.query.before) this.search.scrollIntoView({ block: 'center' });
  }

  draw() {
    if (!this.newest) return;
    this.listed = this.newest;
    redraw(this.news);
    redraw(this.body, deletion_list(this.listed, (before) => this.go_to(before)));
  }

  /** @param {Error} error */
  fail(error) {
    if (is_kind(error, 'denied', 'login')) this.newest = null;
    if (this.newest) return;
    this.listed = null;
    redraw(this.body, warning(error.message));
  }
}

/**
 * The revisions that deleted keys in a folder, kept fresh until `signal` aborts.
 * @param {string} folder
 * @param {AbortSignal} signal
 */
export const show_deletions = (folder, signal) => new Deletions(folder, signal).element;
