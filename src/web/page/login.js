// Decides whether the user sees the pages or the login form, and follows the member: a login can end, and authentication can
// be turned on or off, at any time.
import { call, session, sleep, visible } from './api.js';
import { from_text } from './bytes.js';
import { button, by_id, draft, el, fill, may_discard, name_of, quiet, redraw, warning } from './dom.js';
import { is_kind } from './errors.js';
import { show_unknown_health } from './health.js';
import { login_dialog, login_page } from './login_form.js';
import { forget_rights, load_caller, load_grants, load_rights } from './rights.js';
import { end_token, has_logout_ended_token, on_possible_logout, record_logout, set_token } from './token.js';

/**
 * "suspended": the login has ended, but the page stays because it holds something that the user has typed.
 * @typedef {'connecting' | 'form' | 'in' | 'suspended'} State
 */

const kCheckMs = 2000;

/** @type {State} */
let state = 'connecting';
let leaving = new AbortController(); // stops the work of the current state
let frame = { show_page() {}, clear_page() {} };
let is_checking = false;

export const is_logged_in = () => state === 'in';

/**
 * @param {State} next
 * @returns {AbortSignal} aborts when the state is set again
 */
function set_state(next) {
  state = next;
  leaving.abort();
  leaving = new AbortController();
  draw_account();
  return leaving.signal;
}

function draw_account() {
  const user = el('span', 'user', name_of(from_text(session.user)));
  const account = by_id('session');
  if (state === 'suspended') redraw(account, button('Log in', ask_for_login, 'primary'), button('Log out', log_out));
  else if (state !== 'in' || !session.auth) redraw(account);
  else if (session.token) redraw(account, user, button('Log out', log_out));
  else redraw(account, user, el('span', 'tag', 'certificate'), button('Log in', leave_certificate));
}

// --- entering ---

/**
 * Logs in with a password. A page that is open stays as it is, unless it was another user's.
 * @param {{name: string, password: string}} credentials
 */
export async function log_in(credentials) {
  const { token } = await call('auth/authenticate', credentials);
  set_token(token);
  const is_other_user = state === 'suspended' && session.auth && credentials.name !== session.user;
  if (is_other_user) {
    history.replaceState(null, '', '#/'); // The address may name a key.
    frame.clear_page();
    forget_rights();
  }
  if (is_other_user || (state !== 'in' && state !== 'suspended')) await connect();
  else resume();
}

function resume() {
  follow(set_state('in'));
}

/**
 * Finds out who the user is, and shows the page or the form. It tries until the member answers.
 * A certificate that only opens the connection, such as a member's own, leads to the form unless the user insists.
 * @param {boolean} accepts_no_role
 */
async function connect(accepts_no_role = false) {
  const signal = set_state('connecting');
  while (!(await identify(signal))) {
    await sleep(kCheckMs, signal);
    if (signal.aborted) return;
  }
  await load_grants(signal).catch(() => {}); // That needs a quorum, and follow() tries again.
  if (signal.aborted) return;
  if (session.has_no_role && !session.token && !accepts_no_role) {
    show_form();
  } else {
    resume();
    frame.show_page();
  }
}

/**
 * @param {AbortSignal} signal
 * @returns {Promise<boolean>} whether the member accepts the caller; otherwise this shows the form or the error
 */
async function identify(signal) {
  try {
    await load_caller(signal);
    return true;
  } catch (error) {
    if (signal.aborted) return false;
    if (is_kind(error, 'login')) show_form(session.token ? end_reason() : '');
    else redraw(by_id('main'), el('div', 'page', show_unknown_health(/** @type {Error} */ (error)), quiet('Trying again…')));
    return false;
  }
}

/**
 * @param {string} reason
 * @returns {HTMLElement} the place of the reason
 */
function show_form(reason = '') {
  const signal = set_state('form');
  set_token(null);
  frame.clear_page();
  forget_rights();
  const note = el('div', '', reason && warning(reason));
  fill(by_id('main'), login_page({ note, log_in, go_on: connect, signal }));
  by_id('main').querySelector('input')?.focus();
  return note;
}

/** For a user who has left the page that a suspended login had kept. */
export function show_login_form() {
  if (state === 'suspended') show_form(end_reason());
}

// --- following the member ---

/** @param {AbortSignal} signal */
async function follow(signal) {
  while (!signal.aborted) {
    await check(signal);
    await sleep(kCheckMs, signal);
    await visible(signal);
  }
}

/**
 * Only this call decides that the login has ended: another refused request may have carried an earlier token.
 * @param {AbortSignal} signal
 */
async function check(signal) {
  try {
    await load_rights(signal);
    if (state === 'suspended' && !signal.aborted) resume(); // Authentication was turned off.
  } catch (error) {
    // The page's own requests report other failures.
    if (is_kind(error, 'login') && state === 'in' && !signal.aborted) on_login_ended();
  }
}

async function on_refusal() {
  if (state !== 'in' || is_checking) return;
  is_checking = true;
  await check(leaving.signal);
  is_checking = false;
}

function end_reason() {
  if (state !== 'connecting' && !session.auth) return 'Authentication has been turned on.';
  return 'Your login has ended: it has expired, your user has changed, or the member has restarted.';
}

function on_login_ended() {
  if (draft.changed() || document.querySelector('dialog[open]')) {
    // The refused token stays in use, because without one the browser's certificate would log in another user.
    follow(set_state('suspended'));
    ask_for_login();
  } else {
    show_form(end_reason());
  }
}

function ask_for_login() {
  login_dialog({ reason: end_reason(), name: session.user, log_in, signal: leaving.signal });
}

// --- leaving ---

async function leave_certificate() {
  if (await may_discard()) show_form();
}

async function log_out() {
  if (!(await may_discard())) return;
  record_logout();
  await end_login();
}

async function end_login() {
  const token = session.token;
  history.replaceState(null, '', '#/'); // The address may name a key.
  const note = show_form();
  const shortfall = token && (await end_token(token));
  if (shortfall) fill(note, warning(shortfall));
}

/** @param {typeof frame} pages */
export function start_login(pages) {
  frame = pages;
  fill(by_id('main'), el('div', 'page', quiet('Connecting…')));
  window.addEventListener('login-required', on_refusal);
  window.addEventListener('rights-changed', draw_account);
  on_possible_logout(() => {
    if (has_logout_ended_token()) end_login();
  });
  if (has_logout_ended_token()) end_login();
  else connect();
}
