// All users and roles as /ui/access lists them, and how their parts are shown.
import { call, get } from './api.js';
import { end_of, from_text, show } from './bytes.js';
import { el, name_of, quiet } from './dom.js';
import { grant_of } from './rights.js';

/** @typedef {{name: string, roles: string[], no_password: boolean}} User */
/** @typedef {{name: string, perm: import('./api.js').Message[]}} Role */
/** @typedef {{enabled: boolean, revision: string, accepts_passwords: boolean, users: User[], roles: Role[]}} Listing */
/** @typedef {import('./api.js').Grant} Grant */

export const kRoot = 'root'; // the user and the role
/** @type {Record<string, string>} */
export const kRights = { READ: 'read', WRITE: 'write', READWRITE: 'read and write' };
export const kQuotaRolePrefix = 'etcd-quota:'; // Such roles only store the quotas.

/**
 * @param {Listing | null} known is returned if nothing has changed
 * @param {AbortSignal} [signal]
 * @returns {Promise<Listing>}
 */
export async function load_listing(known, signal) {
  // Without a quorum this fails at once, whereas the listing would time out.
  const { enabled = false, authRevision } = await call('auth/status', {}, signal);
  if (known && enabled === known.enabled && authRevision === known.revision) return known;
  const listing = /** @type {Listing} */ (await get('access', signal));
  return { ...listing, roles: listing.roles.filter(({ name }) => !name.startsWith(kQuotaRolePrefix)) };
}

/** @param {Role} role */
export const grants_of = ({ name, perm }) => perm.map((one) => grant_of(name, one));

/** @param {string} name of a user or role */
export const name_text = (name) => name_of(from_text(name));

/** @param {Grant} grant */
function range_text({ key, end }) {
  if (end === '') return show(key);
  if (key === '\0' && end === '\0') return 'all keys';
  if (end === end_of(key)) return show(key) + '…';
  return `${show(key)} to ${end === '\0' ? 'the end' : show(end)}`;
}

/** @param {Grant} grant */
export const permission = (grant) => [el('span', 'tag', kRights[grant.type]), ' ', el('code', '', range_text(grant))];

/**
 * @param {HTMLElement[]} rows
 * @param {string} none the text for no rows
 */
export const items = (rows, none) => (rows.length > 0 ? el('ul', 'bare', rows) : quiet(none));
