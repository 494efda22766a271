// The frame of the console: navigation and login. Addresses have the form #/view/argument.
// The overview and the key list load with the page; the other modules load on first use.
import { call, session } from './api.js';
import { from_text } from './bytes.js';
import { action, ask, button, buttons, draft, el, field, fill, h, lazy, may_discard, name_of, quiet, report, warning } from
  './dom.js';
import { is_kind } from './errors.js';
import { load_rights } from './rights.js';
import { leave_keys, show_keys } from './keys.js';
import { show_health, show_overview } from './overview.js';

const kSections = { overview: 'Overview', history: 'History', keys: 'Keys', cluster: 'Cluster', leases: 'Leases',
  access: 'Access' };
const kKeyViews = ['keys', 'key', 'watch', 'new'];
const [main, sections, account] = ['main', 'sections', 'session'].map((id) => document.getElementById(id));

let leaving = new AbortController(); // stops the work of the current view
let shown_address = location.hash;

function leave(section) {
  leaving.abort();
  leaving = new AbortController();
  draft.changed = () => false;
  if (section === 'keys') return;
  leave_keys();
}

function make_page(section, view, argument, signal) {
  if (section === 'overview') return show_overview(signal);
  if (section === 'keys') return show_keys(view, argument, signal);
  if (section === 'history') return lazy(import('./history.js'), (module) => module.show_history(argument, signal));
  if (section === 'cluster') return lazy(import('./cluster.js'), (module) => module.show_cluster(signal));
  if (section === 'leases') return lazy(import('./leases.js'), (module) => module.show_leases(signal));
  if (section === 'access') return lazy(import('./access.js'), (module) => module.show_access());
  throw new Error('unknown view ' + view);
}

function show_page() {
  shown_address = location.hash;
  const [, view, argument = ''] = location.hash.split('/');
  const section = kKeyViews.includes(view) ? 'keys' : view || 'overview', scrolled = window.scrollY;
  leave(section);
  fill(sections, Object.entries(kSections).map(([name, title]) =>
    h('a', { href: `#/${name}/`, 'aria-current': name === section && 'page' }, title)));
  fill(account, session.auth && [el('span', 'user', name_of(from_text(session.user))),
    !session.token && el('span', 'tag', 'certificate'), button(session.token ? 'Log out' : 'Log in', log_out)]);
  try {
    fill(main, make_page(section, view, argument, leaving.signal));
  } catch (error) {
    fill(main, el('div', 'page', el('h1', '', 'Page not found')));
    console.error(error);
  }
  document.title = `${kSections[section] || ''} – etcd`;
  if (view !== 'keys') main.querySelector('.detail')?.focus({ preventScroll: true });
  window.scrollTo(0, view === 'keys' ? scrolled : 0);
}

async function navigate() {
  if (draft.changed()) {
    const wanted = location.hash;
    history.replaceState(null, '', shown_address);
    if (!(await may_discard())) return;
    history.replaceState(null, '', wanted || '#/');
  }
  show_page();
}

// --- login ---

function set_token(token) {
  session.token = token;
  if (token) sessionStorage.setItem('token', token);
  else sessionStorage.removeItem('token');
}

const login_fields = () => [
  field('User name', 'name', { required: true, autocomplete: 'username', autocapitalize: 'off' }),
  field('Password', 'password', { type: 'password', required: true, autocomplete: 'current-password' }),
];
const log_in = async (credentials) => set_token((await call('auth/authenticate', credentials)).token);

// Offers the user that the browser's certificate names, if the member accepts it. REQUIRES: there is no token.
async function offer_certificate(place) {
  await load_rights();
  if (!session.auth || session.token) return;
  const name = () => el('b', '', name_of(from_text(session.user)));
  fill(place, quiet("This browser's certificate names ", name(), session.has_no_role ? ', who has no role.' : '.'),
    button('Continue with the certificate', () => start(true)));
}

function show_login(text) {
  leave();
  fill(sections);
  fill(account);
  const problem = el('div', '', text && warning(text)), health = el('div', 'page'), certificate = el('div', 'certificate');
  // A login needs a quorum. Without one, the member serves a reduced health report to everyone.
  async function explain() {
    const response = await fetch('../health/report').catch(() => null);
    fill(health, response?.ok && [warning('Logging in needs a quorum.'), show_health((await response.json()).health)]);
  }
  const submit = action(async () => {
    try {
      await log_in(Object.fromEntries(new FormData(form)));
    } catch (error) {
      fill(problem, warning(error.message));
      form.elements.password.select();
      return explain();
    }
    await start();
  });
  const form = h('form', { class: 'login card', onsubmit: submit },
    el('h1', '', 'Log in'), problem, login_fields(), buttons(el('button', 'primary', 'Log in')), certificate);
  fill(main, form, health);
  form.elements.name.focus();
  offer_certificate(certificate).catch(() => {}); // The member refuses the call if there is no certificate.
  explain();
}

async function log_out() {
  if (!(await may_discard())) return;
  set_token(null);
  show_login();
}

// A certificate that only opens the connection, such as a member's own, leads to the login form unless the user insists.
async function start(insists) {
  try {
    await load_rights();
    if (session.has_no_role && !session.token && !insists) show_login();
    else show_page();
  } catch (error) {
    if (!is_kind(error, 'login')) fill(main, el('div', 'page', warning(error.message), button('Try again', () => start())));
  }
}

window.addEventListener('login-required', async () => {
  const text = session.token && 'Your session has expired.';
  set_token(null);
  if (!draft.changed()) return main.querySelector('.login') || show_login(text);
  // A dialog keeps the unsaved edit on the screen.
  const credentials = !document.querySelector('dialog') && (await ask('Log in again', login_fields(), 'Log in'));
  if (credentials) await log_in(credentials);
});
window.addEventListener('hashchange', navigate);
window.addEventListener('beforeunload', (event) => draft.changed() && event.preventDefault());
window.addEventListener('unhandledrejection', (event) => report(event.reason));
start();
