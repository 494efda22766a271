// The leases, soonest to expire first, each with its keys.
import { call } from './api.js';
import { bytes_of, href } from './bytes.js';
import { ask, button, el, fill, h, name_of, notify, quiet, warning } from './dom.js';
import { count, duration, id_text } from './formats.js';
import { repeat } from './fresh.js';
import { may } from './rights.js';

const kPage = 50, kKeysShown = 1000;
const kRefreshMs = 3000;

export function show_leases(argument, signal) {
  const rows = el('div'), status = h('div', { role: 'status' }, quiet('Loading…')), opened = new Set();
  let shown = kPage;

  async function revoke(id, keys) {
    if (!(await ask('Revoke this lease?', el('p', '', `This deletes ${count(keys.length, 'key')}.`), 'Revoke', true))) return;
    await call('lease/revoke', { ID: id });
    notify('Lease revoked.');
    await load();
  }

  async function row({ ID }) {
    const state = await call('lease/timetolive', { ID, keys: true }, signal), keys = (state.keys || []).map(bytes_of).sort();
    const body = el('div');
    function toggle() {
      if (!element.open) return opened.delete(ID);
      opened.add(ID);
      const link = (key) => el('li', '', h('a', { class: 'code', href: href('key', key) }, name_of(key)));
      fill(body, el('ul', 'bare', keys.slice(0, kKeysShown).map(link), keys.length > kKeysShown && el('li', '', '…')),
        keys.every((key) => may('WRITE', key)) && button('Revoke', () => revoke(ID, keys), 'danger'));
    }
    const left = state.TTL > 0 ? `expires in ${duration(state.TTL)} (TTL ${duration(state.grantedTTL)})` : 'expired';
    const element = h('details', { class: 'lease', open: opened.has(ID), ontoggle: toggle },
      el('summary', '', el('code', '', id_text(ID)), el('span', '', left), el('span', 'about', count(keys.length, 'key'))),
      body);
    toggle();
    return element;
  }

  async function load() {
    const { leases = [] } = await call('lease/leases', {}, signal);
    const all = await Promise.all(leases.slice(0, shown).map(row));
    // Redrawing would take the focus from a keyboard user.
    if (!rows.querySelector(':focus-visible')) {
      fill(rows, all, leases.length > shown && button('Show more', () => ((shown += kPage), fill(rows), load())));
    }
    fill(status, quiet(count(leases.length, 'lease')));
  }
  repeat(load, kRefreshMs, signal, (error) =>
    fill(status, warning(error.kind === 'denied' ? 'Listing leases needs read permission on all of their keys.' : error.message)));
  return el('div', 'page', el('h1', '', 'Leases'), status, rows);
}
