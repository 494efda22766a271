// The members with their state, and their heaviest clients.
import { call } from './api.js';
import { bytes_of } from './bytes.js';
import { el, fact, h, name_of, quiet, redraw, table } from './dom.js';
import { is_kind } from './errors.js';
import { count, duration, id_text, number, size } from './formats.js';
import { keep_fresh } from './fresh.js';
import { leader_of } from './health.js';
import { by_name, member_name } from './members.js';

/** @typedef {import('./api.js').Message} Message */

const kStatesMs = 3000;
const kClientsShown = 25; // Each member reports at least as many.

/** @param {Message} certificate */
function certificate_line({ name, use, not_after }) {
  const days = Math.floor((not_after - Date.now() / 1000) / 86400);
  const date = new Date(not_after * 1000).toISOString().slice(0, 10);
  return el('div', '', `${name || 'unnamed'} for ${use}: ${date}, ${days < 0 ? 'expired' : count(days, 'day') + ' left'}`);
}

/** @param {Message} state */
function member_facts({ member, status, release, certificates }) {
  /** @type {string[]} */
  const urls = member.clientURLs ?? [];
  return el('dl', 'facts',
    fact('ID', el('code', '', id_text(member.ID))),
    status && fact('Version', status.version, status.storageVersion && `, storage ${status.storageVersion}`),
    release && fact('C++ release', String(release)),
    status?.raftAppliedIndex && fact('Applied index', number(status.raftAppliedIndex)),
    status?.dbSize && fact('Space', `${size(status.dbSizeInUse)} in use, ${size(status.dbSize)} on disk`),
    fact('Client URLs', urls.map((url) => el('div', 'code', url))),
    certificates && fact('Certificates', certificates.map(certificate_line)));
}

/**
 * @param {Message} state
 * @param {Message} answer of browse/members
 * @param {boolean} is_current otherwise the card does not say who leads
 */
function member_card(state, { members, header, health }, is_current) {
  const { member, status, error } = state;
  const name = member_name(member);
  /** @type {Message[]} */
  const findings = health.findings ?? [];
  return h('article', { class: 'card', 'data-key': member.ID },
    el('h2', '', name,
      is_current && leader_of(members) === state && el('span', 'tag good', 'leader'),
      member.isLearner && el('span', 'tag', 'learner'),
      member.ID === header.member_id && el('span', 'tag', 'this member')),
    status && error && quiet(error),
    findings.filter((one) => one.where === name).map((one) => el('p', 'warning ' + one.severity, one.what)),
    member_facts(state));
}

/**
 * @param {Message} answer of browse/members
 * @param {boolean} is_current
 */
function member_cards(answer, is_current) {
  const states = [...answer.members].sort((a, b) => by_name(a.member, b.member));
  return el('div', 'cards', states.map((state) => member_card(state, answer, is_current)));
}

/** @param {Message} client with its `member` */
function client_row({ member, address, user, age_ms, watches, leases, calls_per_minute, queued_bytes }) {
  const cells = [
    el('span', 'code', name_of(bytes_of(address))), name_of(bytes_of(user), 40) ?? '–', el('bdi', '', member_name(member)),
    duration((age_ms ?? 0) / 1000), number(watches), number(leases), ((calls_per_minute ?? 0) / 60).toFixed(1),
    size(queued_bytes),
  ];
  return { key: `${member.ID} ${address}`, cells };
}

/** @param {Message} answer of browse/members */
function client_card({ members, is_root }) {
  if (!is_root) return quiet('Only root sees the clients.');
  const states = /** @type {Message[]} */ (members);
  const clients = states.flatMap(({ member, heaviest_clients = [] }) =>
    heaviest_clients.map((/** @type {Message} */ client) => ({ ...client, member })));
  const shown = clients.sort((a, b) => (b.weight ?? 0) - (a.weight ?? 0)).slice(0, kClientsShown);
  const total = states.reduce((sum, state) => sum + Number(state.clients ?? 0), 0);
  const silent = states.filter((state) => state.clients === undefined).map(({ member }) => member_name(member));
  return el('section', 'card clients', el('h2', '', 'Clients'),
    quiet(count(total, 'connection'), total > shown.length ? '. These are the heaviest; etcdctl clients lists all.' : '.',
      silent.length > 0 && ` Those of ${silent.join(', ')} are not known.`),
    shown.length > 0 &&
      table(['Address', 'User', 'Member', 'Age', 'Watches', 'Leases', 'Calls/s', 'Queued'], shown.map(client_row)));
}

/** @param {AbortSignal} signal */
export function show_cluster(signal) {
  const place = h('section', { 'aria-label': 'Members' }, quiet('Loading…'));
  /** @type {Message | null} */
  let last = null;
  /** @param {Message} answer */
  function draw(answer) {
    last = answer;
    redraw(place, el('p', answer.health.findings ? 'warning' : 'quiet', answer.health.summary + '.'), member_cards(answer, true),
      client_card(answer));
  }
  /** @param {Error} error */
  function fail(error) {
    if (is_kind(error, 'denied')) redraw(place, quiet(error.message));
    else redraw(place, quiet('The state of the members is unknown.'), last && member_cards(last, false));
  }
  keep_fresh({ load: () => call('browse/members', {}, signal), draw, fail, interval_ms: kStatesMs, signal });
  return el('div', 'page', el('h1', '', 'Cluster'), place);
}
