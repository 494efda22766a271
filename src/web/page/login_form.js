// The login form, as a page and as a dialog over an unsaved edit.
import { call, get, session } from './api.js';
import { from_text } from './bytes.js';
import { action, button, buttons, el, field, fill, h, name_of, quiet, redraw, warning } from './dom.js';
import { ApiError, is_kind, lacks_quorum } from './errors.js';
import { keep_fresh } from './fresh.js';
import { show_health } from './health.js';
import { member_advice, observe_members } from './members.js';
import { load_rights } from './rights.js';

/** @typedef {(credentials: {name: string, password: string}) => Promise<void>} LogIn */

const kStatusMs = 2000;

/**
 * @param {HTMLElement} note shows why a login has failed
 * @param {string} name
 * @param {LogIn} log_in
 * @param {import('./dom.js').Child} [cancel] a second button
 */
function credentials_form(note, name, log_in, cancel) {
  async function submit() {
    const [user, password] = form.querySelectorAll('input');
    try {
      await log_in({ name: user.value, password: password.value });
    } catch (error) {
      fill(note, warning(/** @type {Error} */ (error).message));
      password.select();
    }
  }
  /** @type {HTMLFormElement} */
  const form = h('form', { onsubmit: action(submit) },
    note,
    field('User name', 'name', { value: name, required: true, autocomplete: 'username', autocapitalize: 'off' }),
    field('Password', 'password', { type: 'password', required: true, autocomplete: 'current-password', autofocus: name !== '' }),
    buttons(el('button', 'primary', 'Log in'), cancel));
  return form;
}

/**
 * Offers the user that the browser's certificate names, if the member accepts it. REQUIRES: there is no token.
 * @param {HTMLElement} place
 * @param {() => unknown} accept
 * @param {AbortSignal} signal
 */
async function offer_certificate(place, accept, signal) {
  await load_rights(signal).catch(() => {}); // The member refuses the call if there is no certificate.
  if (!session.auth || signal.aborted) return;
  const name = el('b', '', name_of(from_text(session.user)));
  fill(place,
    quiet("This browser's certificate names ", name, session.has_no_role ? ', who has no role.' : '.'),
    button('Continue with the certificate', accept));
}

/**
 * A login needs a quorum and a voter. Otherwise, the member serves a reduced health report to everyone.
 * @param {AbortSignal} signal
 * @returns {Promise<import('./api.js').Message>} whether authentication is `enabled`, or else the `health` and `is_learner`
 */
async function load_status(signal) {
  try {
    return await call('auth/status', {}, signal);
  } catch (error) {
    if (!lacks_quorum(error)) throw error;
    const report = await get('../health/report', signal);
    observe_members(report);
    return { ...report, is_learner: is_kind(error, 'learner') };
  }
}

/**
 * @param {object} options
 * @param {HTMLElement} options.note
 * @param {LogIn} options.log_in
 * @param {(accepts_no_role: boolean) => unknown} options.go_on enters without a password
 * @param {AbortSignal} options.signal
 */
export function login_page({ note, log_in, go_on, signal }) {
  const certificate = el('div', 'certificate');
  const outage = el('div', 'page');
  /** @param {import('./api.js').Message} status */
  function draw({ enabled, health, is_learner }) {
    const learner = new ApiError('learner');
    const reason = is_learner ? warning(learner.message, member_advice(learner)) : warning('Logging in needs a quorum.');
    redraw(outage, health && [reason, show_health(health)]);
    if (!health && !enabled) go_on(false);
  }
  keep_fresh({ load: load_status, draw, fail: () => fill(outage), interval_ms: kStatusMs, signal });
  offer_certificate(certificate, () => go_on(true), signal);
  return [el('div', 'login card', el('h1', '', 'Log in'), credentials_form(note, '', log_in), certificate), outage];
}

/**
 * @param {object} options
 * @param {string} options.reason
 * @param {string} options.name of the last user
 * @param {LogIn} options.log_in
 * @param {AbortSignal} options.signal closes the dialog
 */
export function login_dialog({ reason, name, log_in, signal }) {
  const close = () => dialog.close();
  const note = el('div', '', warning(reason, ` What you have typed is kept${name && ', unless another user logs in'}.`));
  /** @type {HTMLDialogElement} */
  const dialog = h('dialog', { class: 'login', 'aria-label': 'Log in again', onclose: () => dialog.remove() },
    el('h2', '', 'Log in again'), credentials_form(note, name, log_in, button('Cancel', close)));
  signal.addEventListener('abort', close);
  document.body.append(dialog);
  dialog.showModal();
}
