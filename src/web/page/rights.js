// The user's permissions. They only decide which buttons are offered; the member enforces them.
import { call, session } from './api.js';
import { bytes_of } from './bytes.js';
import { is_kind } from './errors.js';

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

export async function load_rights() {
  const state = await call('browse/members', { caller_only: true });
  Object.assign(session, { user: state.user || '', auth: Boolean(state.auth_enabled), root: Boolean(state.is_root),
    rights: [], has_no_role: false });
  if (session.root) return;
  // Roles cannot be read without a quorum; the console is read-only then.
  const { roles = [], error } = await call('auth/user/get', { name: session.user })
    .catch((reason) => ({ error: reason, roles: [] }));
  session.has_no_role = error ? is_kind(error, 'unknown_user', 'denied') : roles.length === 0;
  for (const role of roles) {
    for (const grant of (await call('auth/role/get', { role })).perm || []) {
      session.rights.push({ role, type: grant.permType || 'READ', key: bytes_of(grant.key), end: bytes_of(grant.range_end) });
    }
  }
}
