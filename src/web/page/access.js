// Users, roles and permissions. Root manages all of them; other users see their own permissions. Every change asks first.
import { call, session } from './api.js';
import { bytes_of, end_of, from_text, show } from './bytes.js';
import { ask, button, buttons, el, field, fill, h, name_of, notify, quiet, select, warning } from './dom.js';

const kRights = { READ: 'read', WRITE: 'write', READWRITE: 'read and write' };

function range_text(key, end) {
  if (end === '') return show(key);
  if (key === '\0' && end === '\0') return 'all keys';
  if (end === end_of(key)) return show(key) + '…';
  return `${show(key)} to ${end === '\0' ? 'the end' : show(end)}`;
}

const permission = (type, key, end) => [el('span', 'tag', kRights[type]), ' ', el('code', '', range_text(key, end)), ' '];
const items = (rows, none) => (rows.length ? el('ul', 'bare', rows.map((row) => el('li', '', row))) : quiet(none));
const card = (title, ...body) => el('article', 'card', el('h3', '', name_of(from_text(title))), body);
const name_field = () => field('Name', 'name', { required: true });
const password_field = () => field('Password', 'password', { type: 'password', required: true, autocomplete: 'new-password' });

const panel = el('div');

// A button that opens a dialog with `fields()`, sends `request(data)` to auth/`path` and redraws the page.
function change(label, title, fields, path, request) {
  const is_destructive = /revoke|delete/.test(path);
  return button(label, async () => {
    const data = await ask(title, fields(), label, is_destructive);
    if (!data) return;
    await call('auth/' + path, request(data));
    if (path === 'enable') return location.reload();
    notify('Done.');
    await draw();
  }, path.endsWith('revoke') ? 'plain' : is_destructive && 'danger');
}
const no_fields = () => [];

async function user_card(name, roles) {
  const theirs = (await call('auth/user/get', { name })).roles || [];
  const free = roles.filter((role) => !theirs.includes(role)).map((role) => [role, role]);
  return card(name,
    items(theirs.map((role) => [el('span', 'tag', name_of(from_text(role))), ' ',
      change('Revoke', `Revoke role ${role} from ${name}?`, no_fields, 'user/revoke', () => ({ name, role }))]), 'No roles.'),
    buttons(
      free.length > 0 && change('Grant role', `Grant a role to ${name}`, () => select('Role', 'role', free), 'user/grant',
        ({ role }) => ({ user: name, role })),
      change('Change password', `New password for ${name}`, password_field, 'user/changepw', (data) => ({ name, ...data })),
      change('Delete', `Delete user ${name}?`, no_fields, 'user/delete', () => ({ name }))));
}

async function role_card(role) {
  if (role === 'root') return card(role, quiet('Has all permissions.'));
  const granted = ((await call('auth/role/get', { role })).perm || []).map(({ permType = 'READ', key, range_end }) => {
    const text = () => permission(permType, bytes_of(key), bytes_of(range_end));
    return [text(), change('Revoke', `Revoke this permission from ${role}?`, () => el('p', '', text()), 'role/revoke',
      () => ({ role, key, range_end }))];
  });
  const fields = () => [select('Access', 'type', Object.entries(kRights)),
    field('Key', 'key', { class: 'code', placeholder: 'empty: all keys' }),
    el('label', 'check', h('input', { type: 'checkbox', name: 'prefix', checked: true }), 'As a prefix')];
  const request = (data) => {
    const key = from_text(data.key), end = key === '' || data.prefix ? end_of(key) : '';
    return { name: role, perm: { permType: data.type, key: btoa(key || '\0'), range_end: btoa(end) } };
  };
  return card(role, items(granted, 'No permissions.'), buttons(
    change('Grant permission', `Grant a permission to ${role}`, fields, 'role/grant', request),
    change('Delete', `Delete role ${role}?`, no_fields, 'role/delete', () => ({ role }))));
}

async function draw() {
  const [{ enabled }, { users = [] }, { roles: all = [] }] =
    await Promise.all(['status', 'user/list', 'role/list'].map((path) => call('auth/' + path)));
  const roles = all.filter((role) => !role.startsWith('etcd-quota:'));
  const group = (title, add, cards) =>
    [el('div', 'title', el('h2', '', title), add), cards.length ? el('div', 'cards', cards) : quiet('None yet.')];
  fill(panel,
    enabled ? quiet('Authentication is on.') :
      warning('Authentication is off: every client has full access. Enabling it needs a user root with the role root.'),
    !enabled && users.includes('root') && change('Enable authentication', 'Enable authentication?',
      () => el('p', '', 'All clients will have to log in, including this page.'), 'enable', () => ({})),
    group('Users', change('Add user', 'New user', () => [name_field(), password_field()], 'user/add', (data) => data),
      await Promise.all(users.map((name) => user_card(name, roles)))),
    group('Roles', change('Add role', 'New role', name_field, 'role/add', (data) => data),
      await Promise.all(roles.map(role_card))));
}

export function show_access() {
  const own = session.rights.map((one) => [permission(one.type, one.key, one.end),
    el('span', 'about', `from role ${one.role}`)]);
  fill(panel, session.root ? quiet('Loading…') : card('Your permissions', items(own, 'None.')));
  if (session.root) draw().catch((error) => fill(panel, warning(error.message)));
  return el('div', 'page', el('h1', '', 'Users and roles'), panel);
}
