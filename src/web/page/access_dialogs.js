// The changes of the Access page. Each asks first, and a destructive one says what it hits.
import { grants_of, kQuotaRolePrefix, kRights, kRoot, load_listing, name_text, permission } from './access_listing.js';
import { call, session } from './api.js';
import { end_of, from_text, show } from './bytes.js';
import { ask, el, field, h, labeled, notify, quiet, select, warning } from './dom.js';
import { ApiError, is_kind } from './errors.js';
import { count, number } from './formats.js';
import { log_in } from './login.js';

/** @typedef {import('./access_listing.js').Listing} Listing */
/** @typedef {import('./api.js').Grant} Grant */
/** @typedef {import('./dom.js').Child} Child */

const kRowsMax = 8; // of a list in a dialog

/** @param {string} name of a user or role */
const in_title = (name) => show(from_text(name));

/**
 * Asks, and carries the change out. If that fails, it asks again with the reason and with what was typed.
 * @param {string} title
 * @param {Child} fields
 * @param {string} label
 * @param {(data: Record<string, any>) => Promise<unknown>} apply
 * @param {boolean} is_destructive
 */
async function change(title, fields, label, apply, is_destructive = false) {
  let problem = '';
  for (;;) {
    const data = await ask(title, [problem && warning(problem), fields], label, is_destructive);
    if (!data) return;
    try {
      await apply(data);
      notify('Done.');
      return;
    } catch (error) {
      if (!(error instanceof ApiError) || error.kind === 'login') throw error;
      problem = error.message + (error.outcome_unknown ? ' The change may still have been made.' : '');
    }
  }
}

/**
 * A destructive change. It is not made if its description has become untrue while the dialog was open.
 * @param {Listing} listing
 * @param {string} title
 * @param {string} label
 * @param {(listing: Listing) => Child} describe
 * @param {() => Promise<unknown>} apply
 */
function remove(listing, title, label, describe, apply) {
  const description = el('div', '', describe(listing));
  async function apply_as_described() {
    const current = el('div', '', describe(await load_listing(listing)));
    if (current.textContent === description.textContent) return apply();
    description.replaceChildren(current);
    throw new ApiError('other', 'Another client has changed this meanwhile, so nothing was done. Check it again.');
  }
  return change(title, description, label, apply_as_described, true);
}

// --- descriptions ---

/** @param {Child[]} rows */
function short_list(rows) {
  const rest = rows.length - kRowsMax;
  const shown = rest > 0 ? [...rows.slice(0, kRowsMax), `and ${number(rest)} more`] : rows;
  return el('ul', '', shown.map((row) => el('li', '', row)));
}

/**
 * @param {Listing} listing
 * @param {string} name of a role
 */
function describe_permissions({ roles }, name) {
  if (name === kRoot) return el('p', '', 'The role has all permissions, and manages users and the cluster.');
  const grants = roles.filter((role) => role.name === name).flatMap(grants_of);
  if (grants.length === 0) return el('p', '', 'The role has no permissions.');
  return [el('p', '', `The role has ${count(grants.length, 'permission')}:`), short_list(grants.map(permission))];
}

/**
 * @param {Listing} listing
 * @param {string} role
 */
function describe_holders({ users }, role) {
  const names = users.filter((user) => user.roles.includes(role)).map((user) => user.name);
  if (names.length === 0) return el('p', '', 'No user has the role.');
  return [el('p', '', `This affects ${count(names.length, 'user')}:`), short_list(names.map(name_text))];
}

/**
 * @param {Listing} listing
 * @param {string} name of a user
 */
const roles_of = ({ users }, name) => users.find((user) => user.name === name)?.roles ?? [];

/** @param {string} name */
const is_own = (name) => session.auth && name === session.user;

// --- users ---

const name_field = () => field('Name', 'name', { required: true, autocapitalize: 'off' });

// The form cannot be submitted while the two differ.
function password_fields() {
  const common = { type: 'password', required: true, autocomplete: 'new-password', oninput: compare };
  const first = h('input', { ...common, name: 'password' });
  const second = h('input', { ...common, name: 'repeated' });
  function compare() {
    second.setCustomValidity(first.value === second.value ? '' : 'The passwords differ.');
  }
  return [labeled('Password', first), labeled('Repeat the password', second)];
}

export function add_user() {
  const fields = [name_field(), password_fields()];
  return change('New user', fields, 'Add user', ({ name, password }) => call('auth/user/add', { name, password }));
}

/** @param {string} name */
export function change_password(name) {
  const effect = quiet(is_own(name) ? 'You will have to log in again.' : "This ends the user's logins.");
  return change(`New password for ${in_title(name)}`, [effect, password_fields()], 'Change password',
    ({ password }) => call('auth/user/changepw', { name, password }));
}

/**
 * @param {Listing} listing
 * @param {string} name
 */
export function delete_user(listing, name) {
  /** @param {Listing} current */
  function describe(current) {
    const roles = roles_of(current, name);
    return [
      is_own(name) && warning('This is your own user. You will be logged out.'),
      el('p', '', "The user's logins and watches end. Its keys stay. This cannot be undone."),
      el('p', '', roles.length > 0 ? `It has ${count(roles.length, 'role')}:` : 'It has no roles.'),
      short_list(roles.map(name_text)),
    ];
  }
  return remove(listing, `Delete user ${in_title(name)}?`, 'Delete', describe, () => call('auth/user/delete', { name }));
}

/**
 * @param {Listing} listing
 * @param {string} user
 */
export function grant_role(listing, user) {
  const held = new Set(roles_of(listing, user));
  const free = [...new Set([...listing.roles.map(({ name }) => name), kRoot])].filter((name) => !held.has(name));
  // The role root can be granted without having been added. Nothing is preselected, because it may be the only choice.
  const choice = select('Role', 'role', [['', 'Choose…'], ...free.map((name) => [name, in_title(name)])]);
  choice.querySelector('select')?.setAttribute('required', '');
  return change(`Grant a role to ${in_title(user)}`, choice, 'Grant role', ({ role }) => call('auth/user/grant', { user, role }));
}

/**
 * @param {Listing} listing
 * @param {string} name
 * @param {string} role
 */
export function revoke_role(listing, name, role) {
  /** @param {Listing} current */
  const describe = (current) => [
    is_own(name) && role === kRoot && warning('This is your own user. You will not be able to grant the role again.'),
    describe_permissions(current, role),
  ];
  return remove(listing, `Revoke role ${in_title(role)} from ${in_title(name)}?`, 'Revoke', describe,
    () => call('auth/user/revoke', { name, role }));
}

// --- roles ---

export function add_role() {
  /** @param {Record<string, any>} data */
  async function apply({ name }) {
    if (name.startsWith(kQuotaRolePrefix)) {
      throw new ApiError('other', `Names that begin with ${kQuotaRolePrefix} hold the quotas.`);
    }
    await call('auth/role/add', { name });
  }
  return change('New role', name_field(), 'Add role', apply);
}

/**
 * @param {Listing} listing
 * @param {string} role
 */
export function delete_role(listing, role) {
  /** @param {Listing} current */
  const describe = (current) => [describe_permissions(current, role), describe_holders(current, role)];
  return remove(listing, `Delete role ${in_title(role)}?`, 'Delete', describe, () => call('auth/role/delete', { role }));
}

/** @param {string} role */
export function grant_permission(role) {
  const fields = [
    select('Access', 'type', Object.entries(kRights)),
    field('Key', 'key', { class: 'code', placeholder: 'empty: all keys', autocapitalize: 'off' }),
    el('label', 'check', h('input', { type: 'checkbox', name: 'prefix', checked: true }), 'As a prefix'),
    quiet('This adds to what the role has. To take something away, revoke it.'),
  ];
  /** @param {Record<string, any>} data */
  async function apply(data) {
    const key = from_text(data.key) || '\0';
    const end = data.key === '' || data.prefix ? end_of(from_text(data.key)) : '';
    // etcd keeps one permission for a range, and a grant replaces it.
    const { perm = [] } = await call('auth/role/get', { role });
    const held = grants_of({ name: role, perm }).find((grant) => grant.key === key && grant.end === end);
    const permType = held && held.type !== data.type ? 'READWRITE' : data.type;
    await call('auth/role/grant', { name: role, perm: { permType, key: btoa(key), range_end: btoa(end) } });
  }
  return change(`Grant a permission to ${in_title(role)}`, fields, 'Grant permission', apply);
}

/**
 * @param {Listing} listing
 * @param {Grant} grant
 */
export function revoke_permission(listing, { role, key, end }) {
  /** @param {Listing} current */
  function describe(current) {
    const grants = current.roles.filter(({ name }) => name === role).flatMap(grants_of);
    const hit = grants.filter((grant) => grant.key === key && grant.end === end);
    return [hit.map((grant) => el('p', '', permission(grant))), describe_holders(current, role)];
  }
  return remove(listing, `Revoke this permission from ${in_title(role)}?`, 'Revoke', describe,
    () => call('auth/role/revoke', { role, key: btoa(key), range_end: btoa(end) }));
}

// --- enabling authentication ---

/**
 * Throws if root could not log in here with a password.
 * @param {Listing} listing
 */
function require_password_login({ accepts_passwords, users }) {
  const advice = 'If root has a certificate, use "etcdctl auth enable".';
  if (!accepts_passwords) {
    throw new ApiError('other', `With this member's --auth-token, no password can log in, so you would be locked out. ${advice}`);
  }
  if (users.some((user) => user.name === kRoot && user.no_password)) {
    throw new ApiError('other', `The user root can have no password, so you would be locked out. Delete it first. ${advice}`);
  }
}

/**
 * A password cannot be tested while authentication is off, so root always gets the one that was just typed twice.
 * Each step can be repeated after a failure.
 * @param {string} password
 */
async function enable_with(password) {
  const current = await load_listing(null);
  require_password_login(current);
  const root = { name: kRoot, password };
  await call(current.users.some(({ name }) => name === kRoot) ? 'auth/user/changepw' : 'auth/user/add', root);
  await call('auth/role/add', { name: kRoot }).catch((error) => {
    if (!is_kind(error, 'role_exists')) throw error;
  });
  await call('auth/user/grant', { user: kRoot, role: kRoot });
  await call('auth/enable');
  await log_in(root);
}

/** @param {Listing} listing */
export async function enable_authentication(listing) {
  require_password_login(listing);
  const has_root = listing.users.some(({ name }) => name === kRoot);
  const fields = [
    el('p', '', 'Every client will have to log in. Those without a user stop working at once.'),
    el('p', '', has_root ? 'This password replaces that of the user root' : 'The user root is created with this password',
      '. Root gets all permissions, and you are logged in as root.'),
    password_fields(),
  ];
  await change('Enable authentication?', fields, 'Enable authentication', ({ password }) => enable_with(password));
}
