// The members with their state.
import { call } from './api.js';
import { el, fact, h, quiet, redraw } from './dom.js';
import { is_kind } from './errors.js';
import { count, id_text, number, size } from './formats.js';
import { keep_fresh } from './fresh.js';
import { leader_of } from './health.js';

/** @typedef {import('./api.js').Message} Message */

const kStatesMs = 3000;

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

/** @param {Message} state */
const member_name = ({ member }) => String(member.name || id_text(member.ID));

/**
 * @param {Message} state
 * @param {Message} answer of browse/members
 * @param {boolean} is_current otherwise the card does not say who leads
 */
function member_card(state, { members, header, health }, is_current) {
  const { member, status, error } = state;
  const name = member_name(state);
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
  const states = [...answer.members].sort((a, b) => member_name(a).localeCompare(member_name(b), 'en', { numeric: true }));
  return el('div', 'cards', states.map((state) => member_card(state, answer, is_current)));
}

/** @param {AbortSignal} signal */
export function show_cluster(signal) {
  const place = h('section', { 'aria-label': 'Members' }, quiet('Loading…'));
  /** @type {Message | null} */
  let last = null;
  /** @param {Message} answer */
  function draw(answer) {
    last = answer;
    redraw(place, el('p', answer.health.findings ? 'warning' : 'quiet', answer.health.summary + '.'), member_cards(answer, true));
  }
  /** @param {Error} error */
  function fail(error) {
    if (is_kind(error, 'denied')) redraw(place, quiet(error.message));
    else redraw(place, quiet('The state of the members is unknown.'), last && member_cards(last, false));
  }
  keep_fresh({ load: () => call('browse/members', {}, signal), draw, fail, interval_ms: kStatesMs, signal });
  return el('div', 'page', el('h1', '', 'Cluster'), place);
}
