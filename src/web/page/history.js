// The samples and events of all members. They report ages, which this browser's clock turns into times.
import { call, get } from './api.js';
import { bytes_of, show } from './bytes.js';
import { el, fill, h, quiet, warning } from './dom.js';
import { size, time_text } from './formats.js';
import { repeat } from './fresh.js';
import { clock_text, line_chart, presence_chart, touch } from './chart.js';

const kRanges = { 300: '5 min', 3600: '1 h', 21600: '6 h', 86400: '24 h' }; // by seconds
const kRefreshMs = 5000, kDayMs = 86400000;
const kColors = 7;

const rounded = (value) => Number(value.toPrecision(3));
const rate_text = (value) => value.toLocaleString('en', { notation: 'compact', maximumFractionDigits: value < 1 ? 2 : 1 });
const ms_text = (ms) => (ms < 1000 ? rounded(ms) + ' ms' : rounded(ms / 1000) + ' s');
// `least`: the axis reaches at least this far.
const rate = (title, name) => ({ title, value: (one) => (1000 * (one[name] || 0)) / one.span_ms, text: rate_text, least: 2 });
const latency = (title, name) => ({ title, value: (one) => one[name] / 1000 || null, text: ms_text, least: 2 });
const bytes = (title, name) => ({ title, value: (one) => one[name] * 1024 || null, text: size, least: 1000 });
const kCharts = [
  rate('Reads per second', 'reads'), rate('Writes per second', 'writes'),
  rate('Failed requests per second', 'failures'),
  { title: 'CPU, of one core', value: (one) => (one.cpu_permille || 0) / 10, text: (value) => value + ' %', least: 10 },
  latency('Read latency, p99', 'read_p99_us'), latency('Write latency, p99', 'write_p99_us'),
  latency('Disk sync time, p99', 'sync_p99_us'), bytes('Store size', 'store_kib'), bytes('Memory', 'memory_kib'),
  { title: 'Backup lag', value: (one) => one.backup_lag_ms || 0, text: ms_text, least: 2000, needs_backup: true },
];

// Samples by member ID. A member that stops takes its history with it, so the page keeps what it has seen.
const seen = new Map();

function samples_of({ id, samples = [] }, now) {
  const fresh = samples.map((one) => ({ ...one, end: now - (one.age_ms || 0), begin: now - (one.age_ms || 0) - one.span_ms }));
  const is_older = (one) => one.end > now - kDayMs && (!fresh.length || touch(fresh[0], { begin: one.end }));
  seen.set(id, [...(seen.get(id) || []).filter(is_older), ...fresh]);
  return seen.get(id);
}

// Why a member has no history. Only a recent release of this program reports more of its state than its version.
function problem_of({ id, error, unsupported }, states) {
  if (error) return ['down', bytes_of(error)];
  if (!unsupported) return null;
  const status = states.find((state) => state.member.ID === id)?.status;
  return [`${status?.header ? 'older release' : 'Go etcd or an older release'}, keeps no history`, status?.version];
}

async function load(seconds, signal) {
  const { members = [], events = [] } = await get('history?range_s=' + seconds, signal);
  const to = Date.now(), from = to - seconds * 1000, short = (name) => show(bytes_of(name), 40);
  const states = members.some((one) => one.unsupported) ? (await call('browse/members', {}, signal)).members : [];
  members.sort((a, b) => short(a.name).localeCompare(short(b.name), 'en', { numeric: true }));
  const all_events = events.map((one) => ({ at: to - (one.age_ms || 0), kind: String(one.kind || '').toLowerCase(),
    text: show(bytes_of(one.text), 300), seen_by: one.seen_by.map(short).sort() }));
  return { from, to, all_events, events: all_events.filter((one) => one.at >= from),
    members: members.map((one, at) => ({ name: short(one.name), color: 'color' + (at % kColors), has_backup: one.has_backup,
      problem: problem_of(one, states), samples: samples_of(one, to).filter((sample) => sample.end > from) })) };
}

const legend_entry = ({ name, color, problem }) => el('li', color, el('bdi', '', name),
  problem && h('span', { class: problem[0] === 'down' ? 'tag bad' : 'tag', title: problem[1] }, problem[0]));

const event_row = (event, { from }) => el('li', event.at < from && 'earlier', el('time', '', time_text(event.at)),
  el('span', 'tag kind ' + event.kind, event.kind),
  el('span', '', el('bdi', '', event.text), !/start|repair/.test(event.kind) &&
    el('span', 'about', ` seen by ${event.seen_by.join(', ')}`)));

export function show_history(range, signal) {
  const seconds = Object.hasOwn(kRanges, range) ? range : '3600';
  const problem = el('div'), legend = el('ul', 'legend'), moment = el('time'), presence = el('div', 'plot', quiet('Loading…'));
  const charts = kCharts.map((chart) => ({ ...chart, values: el('ul', 'legend'), plot: el('div', 'plot') }));
  const events = el('ol', 'events log');
  let view = null, pointer = null;

  const members_in = (chart) => view.members.filter((one) => one.samples.length && (!chart.needs_backup || one.has_backup));

  // Shows the values under the pointer in all charts, or else the latest.
  function show_values() {
    const under = pointer?.plot.firstChild.time_at?.(pointer), time = under >= view.from && under <= view.to ? under : null;
    fill(moment, time === null ? 'Updated ' + clock_text(view.to) : time_text(time));
    presence.firstChild.point_at(time);
    for (const chart of charts) {
      chart.plot.firstChild.point_at?.(time);
      fill(chart.values, members_in(chart).map(({ name, color, samples, problem: absent }) => {
        const sample = time === null ? !absent && samples.at(-1) : samples.find((one) => one.begin <= time && time <= one.end);
        const value = sample ? chart.value(sample) : null;
        return h('li', { class: color, title: name }, el('span', 'unseen', name), value === null ? '–' : chart.text(value));
      }));
    }
  }

  function draw() {
    if (!view || !presence.clientWidth) return;
    fill(presence, presence_chart(view, presence.clientWidth, view.members));
    for (const chart of charts) {
      const members = members_in(chart);
      fill(chart.plot, chart.needs_backup && !members.length ? quiet('No member reports a backup.') :
        line_chart(view, chart.plot.clientWidth, members, chart));
    }
    show_values();
  }

  async function refresh() {
    view = await load(seconds, signal);
    fill(problem);
    fill(legend, view.members.map(legend_entry));
    fill(events, view.all_events.map((event) => event_row(event, view)));
    draw();
  }
  repeat(refresh, kRefreshMs, signal, (error) => {
    if (!view) fill(presence);
    fill(problem, warning(error.message));
  });
  window.addEventListener('resize', draw, { signal });

  function figure(plot, ...caption) {
    plot.onpointermove = plot.onpointerleave = ({ type, clientX }) => {
      pointer = type === 'pointermove' ? { plot, clientX } : null;
      if (view) show_values();
    };
    return el('figure', 'chart', el('figcaption', '', caption), plot);
  }
  const ranges = Object.entries(kRanges).map(([value, text]) =>
    h('a', { href: '#/history/' + value, 'aria-current': value === seconds && 'true' }, text));
  return el('div', 'page',
    el('div', 'title', el('h1', '', 'History'), moment, h('nav', { class: 'forms', 'aria-label': 'Range' }, ranges)),
    problem, figure(presence, legend), el('div', 'charts', charts.map((one) => figure(one.plot, one.title, one.values))),
    el('h2', '', 'Events'), events);
}
