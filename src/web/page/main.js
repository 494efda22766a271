// The frame of the console: its sections, and the page for each address. Addresses have the form #/view/argument.
// All modules load with the page, because the member may not answer later.
import { show_access } from './access.js';
import { end_calls } from './api.js';
import { show_cluster } from './cluster.js';
import { by_id, draft, el, fill, h, may_discard, redraw, report, withdraw_page_errors } from './dom.js';
import { show_history } from './history.js';
import { leave_keys, show_keys } from './keys.js';
import { show_leases } from './leases.js';
import { is_logged_in, show_login_form, start_login } from './login.js';
import { show_overview } from './overview.js';

/** @type {Record<string, string>} */
const kSections = {
  overview: 'Overview',
  history: 'History',
  keys: 'Keys',
  cluster: 'Cluster',
  leases: 'Leases',
  access: 'Access',
};
const kKeyViews = ['keys', 'key', 'watch', 'new'];

const main = by_id('main');

let leaving = new AbortController(); // stops the work of the current view
let shown_address = location.hash;
// On a narrow screen a key takes the place of its list, which scrolls with the window.
let list_position = { address: '', top: 0 };

function leave_view() {
  leaving.abort();
  leaving = new AbortController();
  draft.changed = () => false;
}

// Removes all that the user has seen or begun.
function clear_page() {
  end_calls();
  leave_view();
  leave_keys();
  for (const dialog of document.querySelectorAll('dialog')) dialog.close();
  for (const id of ['sections', 'notices', 'main']) fill(by_id(id));
  document.title = 'etcd';
}

/**
 * @param {string} section
 * @param {string} view
 * @param {string} argument
 * @param {AbortSignal} signal
 * @returns {HTMLElement} the element on the screen, if the section has changed it in place
 */
function make_page(section, view, argument, signal) {
  if (section === 'overview') return show_overview(signal);
  if (section === 'keys') return show_keys(view, argument, signal);
  if (section === 'history') return show_history(argument, signal);
  if (section === 'cluster') return show_cluster(signal);
  if (section === 'leases') return show_leases(argument, signal);
  if (section === 'access') return show_access(signal);
  return not_found();
}

const not_found = () => el('div', 'page', el('h1', '', 'Page not found'));

/** @param {string} current */
function draw_sections(current) {
  const links = Object.entries(kSections).map(([name, title]) =>
    h('a', { href: `#/${name}/`, 'aria-current': name === current && 'page' }, title));
  redraw(by_id('sections'), links);
  document.title = `${kSections[current] ?? 'Not found'} – etcd`;
}

function show_page() {
  if (shown_address.startsWith('#/keys/')) list_position = { address: shown_address, top: window.scrollY };
  shown_address = location.hash;
  withdraw_page_errors();
  const [, view = '', argument = ''] = location.hash.split('/');
  const section = kKeyViews.includes(view) ? 'keys' : view || 'overview';
  leave_view();
  if (section !== 'keys') leave_keys();
  draw_sections(section);
  try {
    const page = make_page(section, view, argument, leaving.signal);
    // An element that is inserted again loses its scroll position and the focus.
    if (page.parentNode !== main) fill(main, page);
  } catch (error) {
    fill(main, not_found()); // The argument is malformed.
    console.error(error);
  }
  const detail = main.querySelector('.detail');
  if (view !== 'keys' && detail instanceof HTMLElement) detail.focus({ preventScroll: true });
  window.scrollTo(0, shown_address === list_position.address ? list_position.top : 0);
}

async function navigate() {
  if (draft.changed()) {
    const wanted = location.hash;
    history.replaceState(null, '', shown_address);
    if (!(await may_discard())) return;
    history.replaceState(null, '', wanted || '#/');
  }
  if (is_logged_in()) show_page();
  else show_login_form();
}

window.addEventListener('hashchange', navigate);
window.addEventListener('beforeunload', (event) => {
  if (draft.changed()) event.preventDefault();
});
// A key that is held down must not confirm the dialog that it has opened.
window.addEventListener('keydown', (event) => {
  if (event.repeat && event.key === 'Enter' && !(event.target instanceof HTMLTextAreaElement)) event.preventDefault();
});
window.addEventListener('unhandledrejection', (event) => report(event.reason));
start_login({ show_page, clear_page });
