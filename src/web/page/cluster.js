// The members with their state.
import { call } from './api.js';
import { el, fact, fill, h, quiet, warning } from './dom.js';
import { count, id_text, number, size } from './formats.js';
import { repeat } from './fresh.js';

const kStatesMs = 5000;

function certificate_line({ name, use, not_after }) {
  const days = Math.floor((not_after - Date.now() / 1000) / 86400),
    date = new Date(not_after * 1000).toISOString().slice(0, 10);
  return el('div', '', `${name || 'unnamed'} for ${use}: ${date}, ${days < 0 ? 'expired' : count(days, 'day') + ' left'}`);
}

function member_card({ member, status, release, certificates, error }, { members, header, health }) {
  const name = member.name || id_text(member.ID), tag = (text, kind = '') => el('span', 'tag ' + kind, text);
  return el('article', 'card',
    el('h2', '', name, members.some((state) => state.status?.leader === member.ID) && tag('leader', 'good'),
      member.isLearner && tag('learner'), member.ID === header.member_id && tag('this member')),
    status && error && quiet(error),
    (health.findings || []).filter((one) => one.where === name).map((one) => el('p', 'warning ' + one.severity, one.what)),
    el('dl', 'facts', fact('ID', el('code', '', id_text(member.ID))),
      status && fact('Version', status.version, status.storageVersion && `, storage ${status.storageVersion}`),
      release && fact('C++ release', String(release)),
      status?.raftAppliedIndex && fact('Applied index', number(status.raftAppliedIndex)),
      status?.dbSize && fact('Space', `${size(status.dbSizeInUse)} in use, ${size(status.dbSize)} on disk`),
      fact('Client URLs', (member.clientURLs || []).map((url) => el('div', 'code', url))),
      certificates && fact('Certificates', certificates.map(certificate_line))));
}

function show_members(answer) {
  answer.members.sort((a, b) => (a.member.name || '').localeCompare(b.member.name || '', 'en', { numeric: true }));
  return [el('p', answer.health.findings ? 'warning' : 'quiet', answer.health.summary + '.'),
    el('div', 'cards', answer.members.map((state) => member_card(state, answer)))];
}

export function show_cluster(signal) {
  const members = h('section', { 'aria-label': 'Members' }, quiet('Loading…'));
  const refresh = async () => fill(members, show_members(await call('browse/members', {}, signal)));
  repeat(refresh, kStatesMs, signal, (error) => fill(members, warning(error.message)));
  return el('div', 'page', el('h1', '', 'Cluster'), members);
}
