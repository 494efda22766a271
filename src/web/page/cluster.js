// The members with their state, and charts of the serving member's /metrics.
import { call, count, el, fact, fill, h, id_text, number, quiet, repeat, size, warning } from './base.js';

const kStatesMs = 5000, kMetricsMs = 2000;
const kPoints = 90; // three minutes
const kPointsMin = 30; // a new chart starts at this width

// --- members ---

function certificate_line({ name, use, not_after }) {
  const days = Math.floor((not_after - Date.now() / 1000) / 86400),
    date = new Date(not_after * 1000).toISOString().slice(0, 10);
  return el('div', '', `${name || 'unnamed'} for ${use}: ${date}, ${days < 0 ? 'expired' : count(days, 'day') + ' left'}`);
}

function member_card({ member, status, certificates, error }, { members, header, health }) {
  const name = member.name || id_text(member.ID), tag = (text, kind = '') => el('span', 'tag ' + kind, text);
  return el('article', 'card',
    el('h2', '', name, members.some((state) => state.status?.leader === member.ID) && tag('leader', 'good'),
      member.isLearner && tag('learner'), member.ID === header.member_id && tag('this member')),
    status && error && quiet(error),
    (health.findings || []).filter((one) => one.where === name).map((one) => el('p', 'warning', one.what)),
    el('dl', 'facts', fact('ID', el('code', '', id_text(member.ID))),
      status && fact('Version', status.version, status.storageVersion && `, storage ${status.storageVersion}`),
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

// --- metrics ---

const kNames = [
  'grpc_server_handled_total',
  'etcd_server_request_duration_seconds_bucket',
  'etcd_disk_wal_fsync_duration_seconds_bucket',
  'process_cpu_seconds_total',
];
const kLine = new RegExp(`^(${kNames.join('|')})(?:\\{(.*)\\})? (.+)$`, 'gm');

// name -> [[labels, value]...] for the metrics in kNames.
function read_metrics(text) {
  const out = {};
  for (const [, name, labels, value] of text.matchAll(kLine)) {
    const pairs = [...(labels || '').matchAll(/(\w+)="([^"]*)"/g)].map((pair) => pair.slice(1));
    (out[name] ||= []).push([Object.fromEntries(pairs), Number(value)]);
  }
  return out;
}

const sum = (rows, fits = () => true) => (rows || []).reduce((all, [labels, value]) => all + (fits(labels) ? value : 0), 0);

// The 99th percentile between two samples, in ms; null without observations.
function percentile(now, before) {
  const counts = {};
  for (const [labels, value] of now || []) counts[labels.le] = (counts[labels.le] || 0) + value;
  for (const [labels, value] of before || []) counts[labels.le] -= value;
  const bounds = Object.keys(counts)
    .map((le) => [le === '+Inf' ? Infinity : Number(le), counts[le]])
    .sort((a, b) => a[0] - b[0]);
  const all = bounds.length ? bounds[bounds.length - 1][1] : 0;
  const found = all > 0 ? bounds.find(([, below]) => below >= all * 0.99) : null;
  return found ? Math.min(found[0], 10) * 1000 : null;
}

const kWrites = ['Put', 'DeleteRange', 'Txn'];
const per_second = (value) => number(value < 10 ? Math.round(value * 10) / 10 : Math.round(value)) + ' /s';
const ms = (value) => (value === null ? 'none' : (value < 10 ? value.toFixed(1) : Math.round(value)) + ' ms');
const kCharts = [
  {
    title: 'Requests',
    show: per_second,
    lines: ['reads', 'writes'],
    from: (now, before, seconds) => {
      const counts = (fits) =>
        (sum(now.grpc_server_handled_total, fits) - sum(before.grpc_server_handled_total, fits)) / seconds;
      return [counts((labels) => labels.grpc_method === 'Range'), counts((labels) => kWrites.includes(labels.grpc_method))];
    },
  },
  {
    title: 'Request time (p99)',
    show: ms,
    lines: ['below'],
    from: (now, before) => [
      percentile(now.etcd_server_request_duration_seconds_bucket, before.etcd_server_request_duration_seconds_bucket),
    ],
  },
  {
    title: 'Disk sync time (p99)',
    show: ms,
    lines: ['below'],
    from: (now, before) => [
      percentile(now.etcd_disk_wal_fsync_duration_seconds_bucket, before.etcd_disk_wal_fsync_duration_seconds_bucket),
    ],
  },
  {
    title: 'CPU',
    show: (value) => `${Math.round(value)} % of a core`,
    lines: ['used'],
    from: (now, before, seconds) => [
      (100 * (sum(now.process_cpu_seconds_total) - sum(before.process_cpu_seconds_total))) / seconds,
    ],
  },
];

const kWidth = 300,
  kHeight = 64;

function svg(name, attributes, ...children) {
  const element = document.createElementNS('http://www.w3.org/2000/svg', name);
  for (const [key, value] of Object.entries(attributes)) element.setAttribute(key, value);
  element.append(...children);
  return element;
}

function make_chart({ title, show, lines }) {
  const values = lines.map(() => []);
  const latest = h('span', { class: 'latest' }, '–'),
    top = h('span', { class: 'top' });
  const paths = lines.map((_, at) => svg('polyline', { class: 'line' + at }));
  const drawing = svg(
    'svg',
    { viewBox: `0 0 ${kWidth} ${kHeight}`, preserveAspectRatio: 'none', 'aria-hidden': 'true' },
    ...paths,
  );
  const element = h(
    'figure',
    { class: 'chart' },
    h('figcaption', {}, title, latest),
    h('div', { class: 'plot' }, drawing, top),
  );
  function add(next) {
    values.forEach((line, at) => {
      line.push(next[at]);
      if (line.length > kPoints) line.shift();
    });
    const most = Math.max(...values.flat().map((value) => value || 0)) || 1;
    values.forEach((line, at) => {
      const x = (i) => kWidth - (line.length - 1 - i) * (kWidth / (Math.max(kPointsMin, line.length) - 1));
      const y = (value) => kHeight - 2 - ((value || 0) / most) * (kHeight - 6);
      paths[at].setAttribute('points', line.map((value, i) => `${x(i).toFixed(1)},${y(value).toFixed(1)}`).join(' '));
    });
    top.textContent = show(most);
    latest.replaceChildren(
      ...next.map((value, at) => h('span', { class: 'key' + at }, lines.length > 1 ? `${lines[at]} ` : '', show(value))),
    );
  }
  return { element, add };
}

export function show_cluster(signal) {
  const members = h('section', { 'aria-label': 'Members' }, quiet('Loading…')), problem = el('div');
  const charts = kCharts.map(make_chart), fail = (place) => (error) => fill(place, warning(error.message));
  repeat(async () => fill(members, show_members(await call('browse/members', {}, signal))), kStatesMs, signal, fail(members));
  let before = null, read_at = 0;
  async function sample() {
    const response = await fetch('../metrics', { signal, cache: 'no-store' });
    if (!response.ok) throw new Error('This member does not serve /metrics here.');
    const now = read_metrics(await response.text()), at = performance.now();
    if (before) kCharts.forEach((chart, i) => charts[i].add(chart.from(now, before, (at - read_at) / 1000)));
    [before, read_at] = [now, at];
    fill(problem);
  }
  repeat(sample, kMetricsMs, signal, fail(problem));
  return el('div', 'page', el('h1', '', 'Cluster'), members, el('h2', '', 'This member'), problem,
    el('div', 'charts', charts.map((chart) => chart.element)));
}
