// The start page: the server's health report with remedies, the backup, space, load, and maintenance actions.
import { call, read, session } from './api.js';
import { bytes_of, href, show } from './bytes.js';
import { ask, button, buttons, el, fact, field, fill, h, name_of, notify, quiet, select, warning } from './dom.js';
import { count, duration, number, size, time_text } from './formats.js';
import { repeat } from './fresh.js';

const kHealthMs = 3000, kUsageMs = 30000, kLoadMs = 2000;
const kRowsMax = 8;

const finding = (one) => el('li', 'finding ' + one.severity,
  el('span', 'tag', one.severity), el('div', '', el('b', '', one.where), ': ', one.what, el('div', 'about', one.advice)));

export function show_health({ findings = [], notes = [], summary }) {
  const severity = findings[0]?.severity || 'healthy';
  const title = findings.length ? count(findings.length, 'problem') : 'Healthy';
  return el('section', 'card health ' + severity, el('h1', '', title), quiet(summary + '.'),
    el('ul', 'bare', [...findings, ...notes].map(finding)));
}

const leader_of = (members) => members.find((state) => state.member.ID === state.status?.leader) ||
  members.find((state) => members.some((other) => other.status?.leader === state.member.ID));

function backup_text(members) {
  const states = members.map((state) => state.backup).filter(Boolean), backup = leader_of(members)?.backup || states[0];
  if (!backup) return 'None. Start the members with --backup-url.';
  if (backup.error) return (backup.starting ? 'Starting: ' : 'Failing: ') + backup.error;
  return backup.behind_ms >= 1000 ? `${duration(backup.behind_ms / 1000)} behind` : 'Up to date';
}

// The member that has verified the most decides, because any member may be the writer.
function restorable_range(members) {
  const reach = (backup) => Number(backup?.restorable_to_revision || 0);
  const backup = members.map((state) => state.backup).filter(Boolean).sort((a, b) => reach(b) - reach(a))[0];
  if (!reach(backup)) return null;
  const end = (revision, ms) => [ms && time_text(ms) + ' ', el('span', 'about', `(revision ${number(revision)})`)];
  return fact('Restorable', end(backup.restorable_from_revision, backup.restorable_from_unix_ms), ' to ',
    end(backup.restorable_to_revision, backup.restorable_to_unix_ms));
}

function show_facts({ members, header }) {
  const own = members.find((state) => state.member.ID === header.member_id)?.status || {}, quota = Number(own.dbSizeQuota);
  return el('dl', 'facts',
    fact('Leader', leader_of(members)?.member.name || 'none'), fact('Revision', number(header.revision)),
    fact('Backup', backup_text(members)), restorable_range(members),
    fact('Space', `${size(own.dbSizeInUse)} in use`, quota > 0 && [` of ${size(quota)}`,
      h('meter', { max: quota, high: quota * 0.8, optimum: 0, value: own.dbSizeInUse, 'aria-label': 'Quota used' })]));
}

const table = (titles, rows) => el('table', '', el('tr', '', titles.map((title) => el('th', '', title))),
  rows.map((row) => el('tr', '', row.map((cell) => el('td', '', cell)))));
const folder_link = (name) =>
  h('a', { class: 'code', href: href('keys', bytes_of(name)) }, name_of(bytes_of(name), 60) || '(no folder)');
const total = (rows, name) => rows.reduce((sum, row) => sum + Number(row[name] || 0), 0);
const largest = (rows, a, b) => {
  const weight = (row) => Number(row[a] || 0) + Number(row[b] || 0);
  return rows.sort((x, y) => weight(y) - weight(x)).slice(0, kRowsMax);
};

function show_usage({ parts = [] }) {
  const row = (name, rows) =>
    [name, number(total(rows, 'keys')), size(total(rows, 'bytes')), size(total(rows, 'history_bytes'))];
  return table(['Folder', 'Keys', 'Live', 'History'],
    [...largest(parts, 'bytes', 'history_bytes').map((part) => row(folder_link(part.name), [part])), row('Total', parts)]);
}

function show_quotas({ quotas = [], quota_count }) {
  const share = (show, used = 0, max) => [show(used), max && [` of ${show(max)} `,
    h('meter', { max, high: max * 0.9, optimum: 0, value: used, 'aria-label': 'Quota used' })]];
  const row = ({ definition: limit, ...used }) => [[folder_link(limit.prefix), limit.observe && ' (observed)'],
    share(size, used.used_bytes, limit.bytes), share(number, used.used_keys, limit.keys),
    limit.write_rate ? size(limit.write_rate) + '/s' : 'unlimited', number(used.exceeded)];
  return quotas.length > 0 && el('section', 'card', el('h2', '', 'Quotas'),
    table(['Prefix', 'Size with history', 'Keys', 'Write rate', 'Exceeded'], quotas.slice(0, kRowsMax).map(row)),
    quota_count > kRowsMax && quiet(`The fullest of ${number(quota_count)}; etcdctl quota list shows all.`));
}

function show_load({ folders = [], slowest = [], window_ms }) {
  const rate = (rows, name) => (total(rows, name) * 1000) / (window_ms || 1);
  const row = (name, rows) =>
    [name, ...['reads', 'writes', 'failures'].map((kind) => rate(rows, kind).toFixed(1)), size(rate(rows, 'bytes_out'))];
  const slow = slowest[0];
  return [
    table(['Folder', 'Reads/s', 'Writes/s', 'Failed/s', 'Out/s'],
      [...largest(folders, 'reads', 'writes').map((one) => row(folder_link(one.folder), [one])), row('Total', folders)]),
    slow && el('p', 'about', `Slowest call in the last minute: ${slow.method.split('/').pop()} ${show(bytes_of(slow.key))}, `,
      `${number(Math.round(slow.took_us / 1000))} ms`),
  ];
}

// --- actions ---

async function compact({ header }) {
  const input = await ask('Compact the history?', [
    el('p', '', 'Versions before this revision are deleted for good. Watchers that are behind it must start over.'),
    field('Revision', 'revision', { type: 'number', min: 1, value: header.revision, required: true })], 'Compact', true);
  if (!input) return;
  await call('kv/compaction', { revision: input.revision, physical: true });
  notify(`Compacted up to revision ${number(input.revision)}.`);
}

async function disarm() {
  const { alarms = [] } = await call('maintenance/alarm', { action: 'GET' });
  if (!alarms.length) return notify('No alarm is active.');
  const text = `Active: ${[...new Set(alarms.map((one) => one.alarm))].join(', ')}. Fix the cause first.`;
  if (!(await ask('Disarm all alarms?', el('p', '', text), 'Disarm', true))) return;
  for (const alarm of alarms) await call('maintenance/alarm', { ...alarm, action: 'DEACTIVATE' });
  notify('Alarms disarmed.');
}

const save_snapshot = async () => (await import('./transfer.js')).download_snapshot();

async function move_leader({ members, header }) {
  const leader = leader_of(members)?.member;
  if (!leader) throw new Error('There is no leader.');
  if (leader.ID !== header.member_id) {
    const url = leader.clientURLs?.find((one) => /^https?:\/\//.test(one));
    const text = el('p', '', `Only the leader, ${leader.name}, can hand over. Use its console or etcdctl move-leader.`);
    if ((await ask('Move the leader', text, 'Open its console')) && url) location.assign(url + '/ui/');
    return;
  }
  const voters = members.filter((state) => state.status && state.member !== leader && !state.member.isLearner);
  if (!voters.length) throw new Error('No other voter is running.');
  const options = voters.map(({ member }) => [member.ID, member.name]);
  const input = await ask('Move the leader', select('New leader', 'targetID', options), 'Move');
  if (!input) return;
  await call('maintenance/transfer-leadership', input);
  notify('Leader moved.');
}

// Hashing reads all data, so it runs only on request.
async function compare_data() {
  const { health } = await call('browse/members', { compare_data: true });
  return [el('h2', '', `Data of ${count(health.members_compared, 'member')} compared at ${new Date().toLocaleTimeString()}`),
    show_health(health)];
}

export function show_overview(signal) {
  const [health, facts, usage, load] = Array.from({ length: 4 }, () => el('div', '', quiet('Loading…'))), compared = el('div');
  const fail = (place) => (error) =>
    fill(place, error.kind === 'denied' ? quiet('You do not have permission to see this.') : warning(error.message));
  async function refresh() {
    const answer = await call('browse/members', {}, signal);
    fill(health, show_health(answer.health));
    fill(facts, show_facts(answer));
    return answer;
  }
  const quotas = el('div', 'cards');
  async function refresh_usage() {
    const answer = await read('browse/usage', {}, signal);
    fill(usage, show_usage(answer));
    fill(quotas, show_quotas(answer));
  }
  repeat(refresh, kHealthMs, signal, (error) => [health, facts].forEach((place) => fail(place)(error)));
  repeat(refresh_usage, kUsageMs, signal, fail(usage));
  const refresh_load = async () => fill(load, show_load(await call('browse/traffic', {}, signal)));
  if (session.root) repeat(refresh_load, kLoadMs, signal, fail(load));
  else fail(load)({ kind: 'denied' });
  const act = (label, run) => button(label, async () => {
    await run(await refresh());
    await Promise.all([refresh(), refresh_usage()]);
  });
  const card = (title, ...body) => el('section', 'card', el('h2', '', title), body);
  return el('div', 'page overview', health, compared, el('div', 'cards',
    card('Store', facts, session.root && buttons(act('Compact', compact), act('Disarm alarms', disarm),
      act('Download snapshot', save_snapshot), act('Move leader', move_leader),
      act('Compare data', async () => fill(compared, await compare_data())))),
    card('Space by folder', usage), card('Load on this member', load)), quotas);
}
