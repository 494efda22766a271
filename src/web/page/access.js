// The Access page. Root manages all users and roles; other users see their own permissions.
import { add_role, add_user, change_password, delete_role, delete_user, enable_authentication, grant_permission, grant_role,
  revoke_permission, revoke_role } from './access_dialogs.js';
import { grants_of, items, kRoot, load_listing, name_text, permission } from './access_listing.js';
import { session } from './api.js';
import { button, buttons, el, h, quiet, redraw, warning } from './dom.js';
import { number } from './formats.js';
import { keep_fresh } from './fresh.js';
import { load_rights } from './rights.js';

/** @typedef {import('./access_listing.js').Listing} Listing */
/** @typedef {import('./access_listing.js').User} User */
/** @typedef {import('./access_listing.js').Role} Role */
/** @typedef {import('./dom.js').Child} Child */
/**
 * Makes a button that opens a dialog of access_dialogs.js.
 * @typedef {(label: string, open: (listing: Listing) => Promise<unknown>, kind?: string) => HTMLElement} Offer
 */

const kRefreshMs = 2000;
const kCardsAtOnce = 30;

/**
 * @param {string} name
 * @param {Child[]} body
 */
const card = (name, ...body) => h('article', { class: 'card', 'data-key': name }, el('h3', '', name_text(name)), body);

/**
 * @param {User} user
 * @param {boolean} is_protected the member refuses to delete it, or to revoke its role root
 * @param {Offer} offer
 */
function user_card({ name, roles, no_password }, is_protected, offer) {
  const rows = roles.map((role) => h('li', { 'data-key': role }, el('span', 'tag', name_text(role)), ' ',
    !(is_protected && role === kRoot) && offer('Revoke', (listing) => revoke_role(listing, name, role), 'plain')));
  return card(name,
    items(rows, 'No roles.'),
    no_password && quiet('Has no password, and logs in with a certificate.'),
    is_protected && quiet('Cannot be deleted while authentication is on.'),
    buttons(
      offer('Grant role', (listing) => grant_role(listing, name)),
      !no_password && offer('Change password', () => change_password(name)),
      !is_protected && offer('Delete', (listing) => delete_user(listing, name), 'danger')));
}

/**
 * @param {Role} role
 * @param {Offer} offer
 */
function role_card(role, offer) {
  if (role.name === kRoot) return card(role.name, quiet('Has all permissions.'));
  const rows = grants_of(role).map((grant) => h('li', { 'data-key': JSON.stringify([grant.key, grant.end]) },
    permission(grant), ' ', offer('Revoke', (listing) => revoke_permission(listing, grant), 'plain')));
  return card(role.name,
    items(rows, 'No permissions.'),
    buttons(
      offer('Grant permission', () => grant_permission(role.name)),
      offer('Delete', (listing) => delete_role(listing, role.name), 'danger')));
}

/**
 * @param {Listing} listing
 * @param {Offer} offer
 */
function authentication_state({ enabled }, offer) {
  if (enabled) return quiet('Authentication is on.');
  return el('div', '',
    warning('Authentication is off: every client has full access.'),
    offer('Enable authentication', enable_authentication));
}

function own_permissions() {
  const rows = session.rights.map((grant) =>
    el('li', '', permission(grant), ' ', el('span', 'about', 'from role ', name_text(grant.role))));
  return card('Your permissions', items(rows, 'None.'));
}

/**
 * The view of root. It shows the first cards that match the search, so that its cost does not grow with the number of users.
 * @param {HTMLElement} panel
 * @param {() => Promise<void>} refresh
 * @returns {(listing: Listing) => void} draws it
 */
function management_view(panel, refresh) {
  const search = h('input', { type: 'search', class: 'filter', 'aria-label': 'Search users and roles',
    placeholder: 'Name contains…', autocomplete: 'off', autocapitalize: 'off', spellcheck: 'false', oninput: () => draw(shown) });
  const limits = { Users: kCardsAtOnce, Roles: kCardsAtOnce };
  /** @type {Listing} */
  let shown;

  /**
   * @param {string} label
   * @param {(listing: Listing) => Promise<unknown>} open
   * @param {string} [kind]
   */
  function offer(label, open, kind) {
    async function run() {
      await open(shown);
      await refresh();
    }
    return button(label, run, kind);
  }

  /**
   * @template {{name: string}} Entry
   * @param {'Users' | 'Roles'} title
   * @param {HTMLElement} add
   * @param {Entry[]} all
   * @param {(entry: Entry) => HTMLElement} to_card
   */
  function group(title, add, all, to_card) {
    const wanted = search.value.trim().toLowerCase();
    const found = all.filter(({ name }) => name.toLowerCase().includes(wanted));
    const cards = found.slice(0, limits[title]).map(to_card);
    function show_more() {
      limits[title] += kCardsAtOnce;
      draw(shown);
    }
    return h('section', { 'aria-label': title, 'data-key': title },
      el('div', 'title', el('h2', '', title), add),
      cards.length > 0 ? el('div', 'cards', cards) : quiet(all.length > 0 ? 'No name matches.' : 'None yet.'),
      cards.length < found.length &&
        quiet(`${number(cards.length)} of ${number(found.length)} are shown. `, button('Show more', show_more, 'plain')));
  }

  /** @param {Listing} listing */
  function draw(listing) {
    shown = listing;
    redraw(panel,
      authentication_state(listing, offer),
      search,
      group('Users', offer('Add user', add_user), listing.users,
        (user) => user_card(user, listing.enabled && user.name === kRoot, offer)),
      group('Roles', offer('Add role', add_role), listing.roles, (role) => role_card(role, offer)));
  }
  return draw;
}

/** @param {AbortSignal} signal */
export function show_access(signal) {
  const panel = el('div', '', quiet('Loading…'));
  const draw_listing = management_view(panel, () => refresh());
  /** @type {Listing | null} null for a user other than root */
  let listing = null;
  let has_drawn = false;

  async function load() {
    await load_rights(signal);
    return session.root ? load_listing(listing, signal) : null;
  }

  /** @param {Listing | null} loaded */
  function draw(loaded) {
    listing = loaded;
    has_drawn = true;
    if (loaded) draw_listing(loaded);
    else redraw(panel, own_permissions());
  }

  /** @param {Error} error */
  function fail(error) {
    if (!has_drawn) redraw(panel, warning('The permissions could not be read. ', error.message));
  }

  /** @type {() => Promise<void>} */
  const refresh = keep_fresh({ load, draw, fail, interval_ms: kRefreshMs, signal });
  return el('div', 'page access', el('h1', '', 'Users and roles'), panel);
}
