// The user's permissions. They only decide which buttons are offered; the member enforces them.
// The window gets the event "rights-changed" whenever the user or the permissions differ from before.
import { call, session } from './api.js';
import { bytes_of } from './bytes.js';
import { is_kind } from './errors.js';
import { forget_members, observe_members } from './members.js';

/** @typedef {'READ' | 'WRITE'} Right */

/** @param {Right} right */
const granted = (right) => session.rights.filter((grant) => grant.type === 'READWRITE' || grant.type === right);

/**
 * Whether the user has `right` on all of [key, end).
 * @param {Right} right
 * @param {string} key
 * @param {string} end empty: the key alone
 */
export function may(right, key, end = '') {
  return session.root || granted(right).some((grant) => {
    if (grant.end === '') return end === '' && key === grant.key;
    if (key < grant.key) return false;
    if (grant.end === '\0') return true;
    return end === '' ? key < grant.end : end !== '\0' && end <= grant.end;
  });
}

/**
 * Whether the user has `right` on any key in [key, end).
 * @param {Right} right
 * @param {string} key
 * @param {string} end
 */
export function may_some(right, key, end) {
  return session.root || granted(right).some((grant) => {
    if (end !== '\0' && grant.key >= end) return false;
    return grant.end === '' ? grant.key >= key : grant.end === '\0' || grant.end > key;
  });
}

// --- loading ---

/** @type {string | null} the auth revision of `session.rights`; null: they have not been read for this user */
let grants_revision = null;
let announced = '';

export const knows_grants = () => grants_revision !== null;

function announce() {
  const current = JSON.stringify([session.user, session.auth, session.root, session.rights]);
  if (current === announced) return;
  announced = current;
  window.dispatchEvent(new Event('rights-changed'));
}

function forget_grants() {
  Object.assign(session, { rights: [], has_no_role: false });
  grants_revision = null;
}

export function forget_rights() {
  Object.assign(session, { user: '', auth: false, root: false });
  forget_grants();
  forget_members();
}

/**
 * Reads who the user is. The member answers alone.
 * @param {AbortSignal} [signal]
 */
export async function load_caller(signal) {
  const answer = await call('browse/members', { caller_only: true }, signal);
  signal?.throwIfAborted();
  observe_members(answer);
  const caller = { user: answer.user ?? '', auth: Boolean(answer.auth_enabled), root: Boolean(answer.is_root) };
  if (caller.user !== session.user || caller.root !== session.root) forget_grants();
  Object.assign(session, caller);
}

/**
 * A permission as the API has it.
 * @param {string} role
 * @param {import('./api.js').Message} permission
 * @returns {import('./api.js').Grant}
 */
export function grant_of(role, { permType = 'READ', key, range_end }) {
  return { role, type: permType, key: bytes_of(key), end: bytes_of(range_end) };
}

/**
 * @param {AbortSignal} [signal]
 * @returns {Promise<string[]>}
 */
async function own_roles(signal) {
  try {
    return (await call('auth/user/get', { name: session.user }, signal)).roles ?? [];
  } catch (error) {
    if (is_kind(error, 'unknown_user', 'denied')) return []; // A certificate need not name a user.
    throw error;
  }
}

/** @param {AbortSignal} [signal] */
async function update_grants(signal) {
  const user = session.user;
  const { authRevision } = await call('auth/status', {}, signal);
  if (authRevision === grants_revision) return;
  const roles = await own_roles(signal);
  const answers = await Promise.all(roles.map((role) => call('auth/role/get', { role }, signal)));
  signal?.throwIfAborted();
  if (user !== session.user) return;
  session.rights = roles.flatMap((role, at) => (answers[at].perm ?? []).map(grant_of.bind(null, role)));
  session.has_no_role = roles.length === 0;
  grants_revision = authRevision;
}

/**
 * Reads the permissions of the user's roles, if any user or role has changed. That needs a quorum. After a failure, those that
 * were read last stay.
 * @param {AbortSignal} [signal]
 */
export async function load_grants(signal) {
  try {
    if (!session.root) await update_grants(signal);
  } finally {
    announce();
  }
}

/** @param {AbortSignal} [signal] */
export async function load_rights(signal) {
  await load_caller(signal);
  await load_grants(signal);
}
