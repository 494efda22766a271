// The keys as a tree: one folder or search at a time, loaded in pages while scrolling, with a detail pane beside it.
import { read, watch } from './api.js';
import { bytes_of, end_of, folder_of, from_address, from_text, href, is_secret, range_of, show } from './bytes.js';
import { button, buttons, el, fact, fill, h, lazy, name_of, quiet, warning } from './dom.js';
import { count, size } from './formats.js';
import { repeat } from './fresh.js';
import { may, may_some } from './rights.js';

const kPage = 200;
const kRefreshMs = 1500;
const kScansMax = 50; // search calls in a row before the user must ask for more
const kEventsShown = 300, kCrumbsMax = 12;

let list = null; // the folder on the screen

const name_in = (folder, name) => name_of(name.slice(folder.length)) || '(empty name)';

// The list is a sequence of pages. A page covers the names in (after, end]; the last one has no end. Visible pages are polled:
// unlike a watch, that transfers no values and works with partial permissions and without a quorum.
function make_list(folder) {
  const rows = h('div', { class: 'rows', onkeydown: on_row_key }), status = h('p', { class: 'quiet end', role: 'status' });
  const deleted = h('input', { type: 'checkbox', onchange: restart });
  const search = h('input', { type: 'search', id: 'search', placeholder: 'Name contains…', 'aria-label': 'Search names',
    autocomplete: 'off', autocapitalize: 'off', spellcheck: 'false', oninput: restart, onkeydown: on_search_key });
  const state = { folder, rows, deleted, current: '', stop };
  let pages, running, scans, busy;

  function row(entry) {
    const name = bytes_of(entry.name);
    const about = entry.folder ? count(entry.keys, 'key') : deleted.checked ? 'deleted' : size(entry.size);
    return el('li', '', h('a', { href: href(entry.folder ? 'keys' : 'key', name), class: entry.folder ? 'folder' : 'leaf' },
      el('span', 'name', name_in(folder, name)), el('span', 'about', about)));
  }

  async function load(page, signal) {
    const answer = await read('browse/list', { prefix: btoa(folder), delimiter: btoa('/'), after: btoa(page.after),
      contains: btoa(from_text(search.value)), deleted: deleted.checked, limit: page.end ? 2 * kPage : kPage }, signal);
    signal.throwIfAborted();
    let entries = answer.entries || [];
    const end = answer.more ? bytes_of(answer.last_scanned || entries.at(-1).name) : '';
    if (page.end && (!end || end >= page.end)) {
      entries = entries.filter((entry) => bytes_of(entry.name) <= page.end);
    } else {
      page.end = end;
      for (const stale of pages.splice(pages.indexOf(page) + 1)) stale.element.remove();
    }
    const content = JSON.stringify(entries);
    if (content !== page.content) {
      const focused = page.element.contains(document.activeElement) && document.activeElement.getAttribute('href');
      page.content = content;
      fill(page.element, entries.map(row));
      if (focused) find_row(focused)?.focus({ preventScroll: true });
      mark(state.current);
    }
    const found = rows.querySelectorAll('li').length, is_search = search.value || deleted.checked;
    if (!pages.at(-1).end) fill(status, is_search ? `${count(found, 'key')} found` : `${count(answer.keys, 'key')} in total`);
    else if (scans < kScansMax) fill(status, 'Loading more…');
    else fill(status, 'Not all keys were searched. ', button('Continue', () => ((scans = 0), update(false))));
  }

  function is_near(element) {
    const box = element.getBoundingClientRect();
    return element.offsetParent && box.bottom > -innerHeight && box.top < 2 * innerHeight;
  }

  // Reloads the visible pages if asked to, then adds pages until the end of the list is off the screen.
  async function update(reload) {
    const signal = running.signal;
    if (busy === signal) return;
    busy = signal;
    try {
      const is_due = (page) => !page.content || (!page.end || page.element.firstChild) && is_near(page.element);
      for (const page of reload ? pages.filter(is_due) : []) if (pages.includes(page)) await load(page, signal);
      while (pages.at(-1).end && scans < kScansMax && is_near(status)) {
        scans = search.value || deleted.checked ? scans + 1 : 0;
        await load(add_page(pages.at(-1).end), signal);
      }
    } catch (error) {
      if (!signal.aborted) fill(status, el('span', 'warning', error.message));
    }
    if (busy === signal) busy = null;
  }

  function add_page(after) {
    pages.push({ after, element: rows.appendChild(el('ul')) });
    return pages.at(-1);
  }

  function restart() {
    running?.abort();
    running = new AbortController();
    pages = [];
    scans = 0;
    fill(rows);
    fill(status, 'Loading…');
    add_page('');
    repeat(() => update(true), kRefreshMs, running.signal);
  }

  function stop() {
    observer.disconnect();
    running.abort();
  }

  const observer = new IntersectionObserver(() => update(false), { rootMargin: '600px' });
  observer.observe(status);
  const parents = ['', ...[...folder.matchAll(/\//g)].map((slash) => folder.slice(0, slash.index + 1))];
  parents.splice(1, parents.length - kCrumbsMax);
  const crumbs = parents.map((parent, at) => el('li', '', h('a',
    { href: href('keys', parent), 'aria-current': parent === folder && 'location' },
    at ? name_in(parents[at - 1], parent) : 'All keys')));
  const link = (view, label) => h('a', { class: 'button', href: href(view, folder) }, label);
  const act = (label, name, kind) => button(label, async () => (await import('./folder.js'))[name](folder), kind);
  const [reads, writes] = ['READ', 'WRITE'].map((right) => may(right, folder || '\0', end_of(folder)));
  state.element = h('section', { class: 'list', 'aria-label': 'Keys' },
    h('nav', { class: 'crumbs', 'aria-label': 'Folder' }, el('ol', '', crumbs)),
    buttons(may_some('WRITE', folder, end_of(folder)) && link('new', 'New key'),
      reads && [link('watch', 'Watch'), act('Export', 'export_folder')], writes && act('Import', 'import_folder'),
      reads && writes && folder !== '' &&
        button('Delete folder', async () => (await import('./undo.js')).delete_folder(folder), 'danger')),
    el('div', 'tools', search, el('label', 'check', deleted, 'Deleted')), rows, status);
  restart();
  return state;
}

const find_row = (address) => list.rows.querySelector(`[href="${address}"]`);

function mark(address) {
  list.current = address;
  list.rows.querySelector('[aria-current]')?.removeAttribute('aria-current');
  find_row(address)?.setAttribute('aria-current', 'true');
}

function on_search_key(event) {
  const first = list.rows.querySelector('a');
  if (!first || (event.key !== 'ArrowDown' && event.key !== 'Enter')) return;
  event.preventDefault();
  event.key === 'Enter' ? first.click() : first.focus();
}

function on_row_key(event) {
  const all = [...list.rows.querySelectorAll('a')], at = all.indexOf(event.target);
  const to = { ArrowDown: all[at + 1], ArrowUp: all[at - 1], Home: all[0], End: all.at(-1) }[event.key];
  if (to) {
    event.preventDefault();
    to.focus();
  } else if (event.key === 'ArrowLeft' && list.folder) {
    location.hash = href('keys', folder_of(list.folder));
  } else if (event.key === 'ArrowRight') {
    event.target.click();
  }
}

document.addEventListener('keydown', (event) => {
  if (!list || event.target.closest('input, textarea, select, dialog') || event.ctrlKey || event.metaKey) return;
  if (event.key === 'Escape') (find_row(list.current) || list.rows.querySelector('a'))?.focus();
  if (event.key !== '/') return;
  event.preventDefault();
  document.getElementById('search').focus();
});

// --- the detail pane ---

function show_watch(folder, signal) {
  const events = el('ol', 'events'), status = h('div', { role: 'status' }, quiet('Waiting for changes…'));
  async function follow() {
    let seen = 0;
    for await (const { events: changes } of watch(range_of(folder), signal)) {
      if (changes.length === 0) continue;
      fill(status, quiet(`${count((seen += changes.length), 'change')} so far.`));
      for (const { kv, type } of changes.slice(-kEventsShown)) {
        const key = bytes_of(kv.key), value = bytes_of(kv.value), gone = type === 'DELETE';
        events.prepend(el('li', '', el('time', '', new Date().toLocaleTimeString('en-GB')),
          el('span', gone ? 'tag bad' : 'tag good', gone ? 'deleted' : kv.version === '1' ? 'created' : 'changed'),
          h('a', { href: href('key', key) }, name_in(folder, key)),
          el('span', 'about', !gone && (is_secret(key, value) ? '(secret)' : show(value.slice(0, 80))))));
      }
      while (events.children.length > kEventsShown) events.lastChild.remove();
    }
  }
  follow().catch((error) => fill(status, warning('The watch has stopped: ' + error.message)));
  return [el('h1', '', 'Changes in ', el('code', '', name_of(folder) || 'all keys')), status, events];
}

const kShortcuts = { '/': 'search', '↑ ↓': 'move through the list', '→ ←': 'enter or leave a folder', Esc: 'back to the list' };
const show_hint = (folder) => el('div', 'hint', el('h1', '', name_of(folder) || 'All keys'),
  el('p', '', 'Select a key to see its value and history.'),
  el('dl', 'facts', Object.entries(kShortcuts).map(([key, does]) => fact(el('kbd', '', key), does))));

// The hint, or the folder's deletions while Deleted is ticked.
function show_folder({ folder, deleted }, signal) {
  const pane = el('div');
  let shown = new AbortController();
  function draw() {
    shown.abort();
    shown = new AbortController();
    const until = shown.signal;
    fill(pane, deleted.checked ? lazy(import('./undo.js'), (undo) => undo.show_deletions(folder, until)) : show_hint(folder));
  }
  deleted.addEventListener('change', draw, { signal });
  signal.addEventListener('abort', () => shown.abort());
  draw();
  return pane;
}

export function show_keys(view, address, signal) {
  const bytes = from_address(address), folder = view === 'key' ? folder_of(bytes) : bytes;
  // Opening a search result keeps the search on the screen.
  if (!list || (list.folder !== folder && !(view === 'key' && find_row(href(view, bytes))))) {
    leave_keys();
    list = make_list(folder);
  }
  const pane = view === 'keys' ? show_folder(list, signal) : view === 'watch' ? show_watch(folder, signal) :
    lazy(import('./key.js'), (module) => (view === 'new' ? module.show_new_key(folder) : module.show_key(bytes, signal)));
  const back = h('a', { class: 'back', href: href('keys', list.folder) }, '‹ ', name_of(list.folder) || 'All keys');
  mark(view === 'key' ? href('key', bytes) : '');
  return el('div', 'split ' + (view === 'keys' ? 'on-list' : 'on-detail'), list.element,
    h('section', { class: 'detail', 'aria-label': 'Details', tabindex: '-1' }, back, pane));
}

export function leave_keys() {
  list?.stop();
  list = null;
}
