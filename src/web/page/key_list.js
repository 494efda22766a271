// The list of one folder or search, with the folder's actions. It grows while the user scrolls.
import { end_of, folder_of, from_text, href } from './bytes.js';
import { button, buttons, el, h, name_of, redraw } from './dom.js';
import { is_kind } from './errors.js';
import { count, number, size } from './formats.js';
import { keep_fresh } from './fresh.js';
import { import_folder } from './import.js';
import { Listing } from './key_listing.js';
import { may, may_some } from './rights.js';
import { show_stamp } from './stamps.js';
import { export_folder } from './transfer.js';
import { delete_folder } from './undo.js';

/** @typedef {import('./key_listing.js').Entry} Entry */

const kRefreshMs = 1500;
const kCrumbsMax = 12;
const kAheadPixels = 600; // The next page loads when the end of the list is this far below the screen.

/**
 * @param {string} folder
 * @param {string} name of a key or folder in it
 */
export const name_in = (folder, name) => name_of(name.slice(folder.length)) || '(empty name)';

/** @param {string} folder */
function show_crumbs(folder) {
  const slashes = [...folder.matchAll(/\//g)].slice(1 - kCrumbsMax);
  const parents = ['', ...slashes.map((slash) => folder.slice(0, Number(slash.index) + 1))];
  const links = parents.map((parent, at) => h('a',
    { href: href('keys', parent), 'aria-current': parent === folder && 'location' },
    at === 0 ? 'All keys' : name_in(parents[at - 1], parent)));
  return h('nav', { class: 'crumbs', 'aria-label': 'Folder' }, el('ol', '', links.map((link) => el('li', '', link))));
}

/**
 * The actions that the user's permissions allow.
 * @param {string} folder
 */
function folder_actions(folder) {
  const reads = may('READ', folder || '\0', end_of(folder));
  const writes = may('WRITE', folder || '\0', end_of(folder));
  /** @type {(view: string, label: string) => HTMLElement} */
  const link = (view, label) => h('a', { class: 'button', href: href(view, folder), 'data-key': label }, label);
  return [
    may_some('WRITE', folder, end_of(folder)) && link('new', 'New key'),
    reads && link('watch', 'Watch'),
    reads && button('Export', () => export_folder(folder)),
    writes && button('Import', () => import_folder(folder)),
    reads && writes && folder !== '' && button('Delete folder', () => delete_folder(folder), 'danger'),
  ];
}

export class KeyList {
  /** @param {string} folder */
  constructor(folder) {
    this.folder = folder;
    /** @type {Map<string, {entry: Entry, element: HTMLElement}>} by name */
    this.drawn = new Map();
    /** @type {string | null} the key that is open */
    this.current = null;
    this.lifetime = new AbortController();
    this.loading = new AbortController();
    this.listing = new Listing(folder, '', false);
    this.refresh = async () => {};

    /** @type {HTMLInputElement} */
    this.search = h('input', { type: 'search', id: 'search', placeholder: 'Name contains…', 'aria-label': 'Search names',
      autocomplete: 'off', autocapitalize: 'off', spellcheck: 'false',
      oninput: () => this.restart(), onkeydown: (event) => this.on_search_key(event) });
    /** @type {HTMLInputElement} */
    this.deleted = h('input', { type: 'checkbox', onchange: () => this.restart() });
    /** @type {HTMLElement} */
    this.rows = h('ul', { class: 'rows', onkeydown: (event) => this.on_row_key(event) });
    this.status = h('p', { class: 'quiet end', role: 'status' });
    const actions = buttons(folder_actions(folder));
    const tools = el('div', 'tools', this.search, el('label', 'check', this.deleted, 'Deleted'));
    this.element = h('section', { class: 'list', 'aria-label': 'Keys' },
      show_crumbs(folder), actions, tools, this.rows, this.status);

    const { signal } = this.lifetime;
    window.addEventListener('rights-changed', () => redraw(actions, folder_actions(folder)), { signal });
    // A wide screen scrolls the list, and a narrow one the page.
    document.addEventListener('scroll', () => this.load_more(), { signal, capture: true, passive: true });
    this.restart();
  }

  stop() {
    this.lifetime.abort();
    this.loading.abort();
  }

  /** @param {string} name */
  has(name) {
    return this.drawn.has(name);
  }

  /**
   * Highlights the key that is open.
   * @param {string | null} name
   */
  mark(name) {
    this.rows.querySelector('[aria-current]')?.removeAttribute('aria-current');
    this.current = name;
    this.current_link()?.setAttribute('aria-current', 'true');
  }

  focus() {
    (this.current_link() ?? this.rows.querySelector('a'))?.focus();
  }

  /** Restores the scroll position, which a browser resets when the frame moves the list into the next view. */
  keep_place() {
    const top = this.element.scrollTop;
    queueMicrotask(() => (this.element.scrollTop = top));
  }

  // --- loading ---

  restart() {
    this.loading.abort();
    this.loading = new AbortController();
    this.listing = new Listing(this.folder, from_text(this.search.value.trim()), this.deleted.checked);
    this.draw_rows([]);
    redraw(this.status, 'Loading…');
    this.refresh = keep_fresh({
      load: (signal) => this.step(signal),
      draw: () => this.draw(),
      fail: (error) => this.fail(error),
      interval_ms: kRefreshMs,
      signal: this.loading.signal,
    });
  }

  /** @param {AbortSignal} signal */
  step(signal) {
    const { listing } = this;
    if (!listing.running) {
      const extends_list = listing.end === '' || this.wants_more();
      const step = extends_list ? listing.extend(signal) : listing.refresh(this.first_visible(), signal);
      listing.running = step.finally(() => (listing.running = null));
    }
    return listing.running;
  }

  load_more() {
    if (!this.listing.running && this.wants_more()) this.refresh();
  }

  wants_more() {
    if (this.listing.end === null || this.listing.is_paused() || !this.is_shown()) return false;
    return this.status.getBoundingClientRect().top < innerHeight + kAheadPixels;
  }

  is_shown() {
    return this.element.offsetParent !== null;
  }

  /** The position of the first row that is not above the screen. */
  first_visible() {
    const rows = this.rows.children;
    let low = 0;
    let high = rows.length - 1;
    while (low < high) {
      const middle = (low + high) >> 1;
      if (rows[middle].getBoundingClientRect().bottom < 0) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  // --- drawing ---

  draw() {
    this.draw_rows(this.listing.entries);
    redraw(this.status, this.summary());
    this.load_more();
  }

  /** @param {Error} error */
  fail(error) {
    if (is_kind(error, 'denied', 'login')) this.draw_rows([]);
    redraw(this.status, el('span', 'warning', error.message));
  }

  summary() {
    const { listing } = this;
    if (!listing.is_search) return listing.end === null ? `${count(listing.total, 'key')} in total` : 'Loading more…';
    const found = `${count(listing.entries.length, 'key')} found`;
    if (listing.end === null) return found;
    if (!listing.is_paused()) return `Searching… ${found} so far`;
    const resume = () => {
      listing.resume();
      this.draw();
    };
    return [`${found} so far. Not all keys were searched. `, button('Continue', resume)];
  }

  /**
   * Only the rows that were reloaded are drawn again.
   * @param {Entry[]} entries
   */
  draw_rows(entries) {
    const old = this.drawn;
    this.drawn = new Map();
    for (const entry of entries) {
      const row = old.get(entry.name);
      const element = row?.element ?? h('li', { 'data-key': entry.name });
      if (row?.entry !== entry) redraw(element, this.link_to(entry));
      this.drawn.set(entry.name, { entry, element });
    }
    redraw(this.rows, [...this.drawn.values()].map((row) => row.element));
  }

  /** @param {Entry} entry */
  link_to(entry) {
    let about = size(entry.size);
    if (entry.folder) about = count(entry.keys, 'key');
    else if (this.deleted.checked) about = `deleted at revision ${number(entry.mod_revision)}`;
    const properties = {
      href: href(entry.folder ? 'keys' : 'key', entry.name),
      class: entry.folder ? 'folder' : 'leaf',
      'aria-current': !entry.folder && entry.name === this.current && 'true',
    };
    return h('a', properties, el('span', 'name', name_in(this.folder, entry.name)), el('span', 'about', about),
      show_stamp(entry.stamp));
  }

  current_link() {
    const row = this.current === null ? undefined : this.drawn.get(this.current);
    return row?.entry.folder ? null : row?.element.querySelector('a');
  }

  // --- keyboard ---

  /** @param {KeyboardEvent} event */
  on_search_key(event) {
    const first = this.rows.querySelector('a');
    if (!first || (event.key !== 'ArrowDown' && event.key !== 'Enter')) return;
    event.preventDefault();
    if (event.key === 'Enter') first.click();
    else first.focus();
  }

  /** @param {KeyboardEvent} event */
  on_row_key(event) {
    const link = /** @type {HTMLElement} */ (event.target);
    const row = link.closest('li');
    const to = {
      ArrowDown: row?.nextElementSibling,
      ArrowUp: row?.previousElementSibling,
      Home: this.rows.firstElementChild,
      End: this.rows.lastElementChild,
    }[event.key];
    if (to) {
      event.preventDefault();
      to.querySelector('a')?.focus();
    } else if (event.key === 'ArrowLeft' && this.folder) {
      location.hash = href('keys', folder_of(this.folder));
    } else if (event.key === 'ArrowRight') {
      link.click();
    }
  }
}
