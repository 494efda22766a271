// The Keys section: the list of one folder, and beside it a pane with a key, the watch, the form for a new key or a hint.
// The list outlives the pane, so that opening a key keeps the search and the scroll position.
import { folder_of, from_address, href } from './bytes.js';
import { show_deletions } from './deletions.js';
import { el, fact, fill, h, name_of } from './dom.js';
import { show_key } from './key.js';
import { KeyList } from './key_list.js';
import { show_new_key } from './key_new.js';
import { show_watch } from './key_watch.js';

const kShortcuts = { '/': 'search', '↑ ↓': 'move through the list', '→ ←': 'enter or leave a folder', Esc: 'back to the list' };

/** @type {KeyList | null} */
let list = null;

/** @param {string} folder */
function show_hint(folder) {
  return el('div', 'hint',
    el('h1', '', name_of(folder) || 'All keys'),
    el('p', '', 'Select a key to see its value and history.'),
    el('dl', 'facts', Object.entries(kShortcuts).map(([key, does]) => fact(el('kbd', '', key), does))));
}

/**
 * The pane while no key is open: the hint, or the folder's deletions while Deleted is ticked.
 * @param {KeyList} shown
 * @param {AbortSignal} signal
 */
function show_folder(shown, signal) {
  const pane = el('div');
  let leaving = new AbortController();
  function draw() {
    leaving.abort();
    leaving = new AbortController();
    pane.className = shown.deleted.checked ? 'of-deleted' : '';
    if (shown.deleted.checked) fill(pane, show_deletions(shown.folder, leaving.signal));
    else fill(pane, show_hint(shown.folder));
  }
  shown.deleted.addEventListener('change', draw, { signal });
  signal.addEventListener('abort', () => leaving.abort());
  draw();
  return pane;
}

/**
 * @param {string} view
 * @param {string} name of the key or folder
 * @param {KeyList} shown
 * @param {AbortSignal} signal
 */
function show_pane(view, name, shown, signal) {
  if (view === 'key') return show_key(name, signal);
  if (view === 'new') return show_new_key(name, signal);
  if (view === 'watch') return show_watch(name, signal);
  return show_folder(shown, signal);
}

/**
 * @param {string} view "keys", "key", "new" or "watch"
 * @param {string} address
 * @param {AbortSignal} signal
 */
export function show_keys(view, address, signal) {
  const name = from_address(address);
  const folder = view === 'key' ? folder_of(name) : name;
  // A search result may lie in a deeper folder.
  if (!list || (list.folder !== folder && !(view === 'key' && list.has(name)))) {
    leave_keys();
    list = new KeyList(folder);
  }
  list.mark(view === 'key' ? name : null);
  list.keep_place();
  const back = h('a', { class: 'back', href: href('keys', list.folder) }, '‹ ', name_of(list.folder) || 'All keys');
  const pane = show_pane(view, name, list, signal);
  return el('div', 'split ' + (view === 'keys' ? 'on-list' : 'on-detail'),
    list.element,
    h('section', { class: 'detail', 'aria-label': 'Details', tabindex: '-1' }, back, pane));
}

export function leave_keys() {
  list?.stop();
  list = null;
}

document.addEventListener('keydown', (event) => {
  const is_typing = /** @type {Element} */ (event.target).closest('input, textarea, select, dialog');
  if (!list || is_typing || event.ctrlKey || event.metaKey) return;
  if (event.key === 'Escape') {
    list.focus();
  } else if (event.key === '/') {
    event.preventDefault();
    list.search.focus();
  }
});
