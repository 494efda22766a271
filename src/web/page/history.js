// The samples and events of all members. They report ages, which this browser's clock turns into times.
import { call, get } from './api.js';
import { bytes_of, show } from './bytes.js';
import { line_chart, presence_chart, touch } from './chart.js';
import { el, fill, h, quiet, redraw } from './dom.js';
import { is_kind } from './errors.js';
import { size, time_text } from './formats.js';
import { keep_fresh } from './fresh.js';

/** @typedef {import('./api.js').Message} Message */
/** @typedef {import('./chart.js').Sample} Sample */
/** @typedef {import('./chart.js').Measure & {needs_backup?: boolean}} Measure */
/** @typedef {{text: string, detail?: string, is_down: boolean}} Absence why a member has no history */
/** @typedef {import('./chart.js').Series & {has_backup: boolean, absence: Absence | null}} Member */
/** @typedef {import('./chart.js').Moment & {seen_by: string[]}} Moment */
/** @typedef {import('./chart.js').View & {all_events: Moment[], members: Member[]}} View */

const kRanges = { 300: '5 min', 3600: '1 h', 21600: '6 h', 86400: '24 h' }; // by seconds
const kRefreshMs = 5000;
const kDayMs = 86400000;
const kColors = 7;

/** @param {number} value */
const rate_text = (value) => value.toLocaleString('en', { notation: 'compact', maximumFractionDigits: value < 1 ? 2 : 1 });
/** @param {number} ms */
const ms_text = (ms) => (ms < 1000 ? `${Number(ms.toPrecision(3))} ms` : `${Number((ms / 1000).toPrecision(3))} s`);

/** @typedef {(title: string, field: string) => Measure} MeasureOf */
/** @type {MeasureOf} */
const rate = (title, field) => ({ title, value: (one) => (1000 * (one[field] ?? 0)) / one.span_ms, text: rate_text, least: 2 });
/** @type {MeasureOf} */
const latency = (title, field) => ({ title, value: (one) => one[field] / 1000 || null, text: ms_text, least: 2 });
/** @type {MeasureOf} */
const kibibytes = (title, field) => ({ title, value: (one) => one[field] * 1024 || null, text: size, least: 1000 });

/** @type {Measure[]} */
const kMeasures = [
  rate('Reads per second', 'reads'),
  rate('Writes per second', 'writes'),
  rate('Failed requests per second', 'failures'),
  { title: 'CPU, of one core', value: (one) => (one.cpu_permille ?? 0) / 10, text: (value) => value + ' %', least: 10 },
  latency('Read latency, p99', 'read_p99_us'),
  latency('Write latency, p99', 'write_p99_us'),
  latency('Disk sync time, p99', 'sync_p99_us'),
  kibibytes('Store size', 'store_kib'),
  kibibytes('Memory', 'memory_kib'),
  { title: 'Backup lag', value: (one) => Number(one.backup_lag_ms ?? 0), text: ms_text, least: 2000, needs_backup: true },
];

// --- loading ---

/** @type {Map<string, Sample[]>} by member ID. A member that stops takes its history with it, so the page keeps what it saw. */
const seen = new Map();

/**
 * @param {Message} member
 * @param {number} now
 */
function samples_of(member, now) {
  /** @type {Message[]} */
  const reported = member.samples ?? [];
  const fresh = reported.map((one) => ({ ...one, end: now - (one.age_ms ?? 0), begin: now - (one.age_ms ?? 0) - one.span_ms }));
  const older = (seen.get(member.id) ?? [])
    .filter((one) => one.end > now - kDayMs && (fresh.length === 0 || touch(fresh[0], { begin: one.end })));
  const samples = [...older, ...fresh];
  seen.set(member.id, samples);
  return samples;
}

/**
 * @param {Message} member
 * @param {Message[]} states
 * @returns {Absence | null}
 */
function absence_of({ id, error, unsupported }, states) {
  if (error) return { text: 'down', detail: bytes_of(error), is_down: true };
  if (!unsupported) return null;
  const status = states.find((state) => state.member.ID === id)?.status;
  return { text: 'Go etcd, keeps no history', detail: status?.version, is_down: false };
}

/** @param {string} base64 */
const short_name = (base64) => show(bytes_of(base64), 40);

/**
 * @param {number} seconds
 * @param {AbortSignal} signal
 * @returns {Promise<View>}
 */
async function load(seconds, signal) {
  /** @type {{members?: Message[], events?: Message[]}} */
  const { members = [], events = [] } = await get('history?range_s=' + seconds, signal);
  const to = Date.now();
  const from = to - seconds * 1000;
  const states = members.some((one) => one.unsupported) ? (await call('browse/members', {}, signal)).members : [];
  members.sort((a, b) => short_name(a.name).localeCompare(short_name(b.name), 'en', { numeric: true }));
  const all_events = events.map((one) => ({
    at: to - (one.age_ms ?? 0),
    kind: String(one.kind ?? '').toLowerCase(),
    text: show(bytes_of(one.text), 300),
    seen_by: one.seen_by.map(short_name).sort(),
  }));
  const series = members.map((one, at) => ({
    name: short_name(one.name),
    color: 'color' + (at % kColors),
    has_backup: Boolean(one.has_backup),
    absence: absence_of(one, states),
    samples: samples_of(one, to).filter((sample) => sample.end > from),
  }));
  return { from, to, all_events, events: all_events.filter((one) => one.at >= from), members: series };
}

// --- drawing ---

/** @param {Member} member */
const legend_entry = ({ name, color, absence }) => el('li', color, el('bdi', '', name),
  absence && h('span', { class: absence.is_down ? 'tag bad' : 'tag', title: absence.detail }, absence.text));

/**
 * An event has no ID, and its computed time varies. Its text and its place among those with that text, from the oldest, stay.
 * @param {View} view
 */
function event_rows({ all_events, from }) {
  /** @type {Map<string, number>} */
  const counts = new Map();
  return [...all_events].reverse().map(({ at, kind, text, seen_by }) => {
    counts.set(text, (counts.get(text) ?? 0) + 1);
    const witnesses = !/start|repair/.test(kind) && el('span', 'about', ` seen by ${seen_by.join(', ')}`);
    return h('li', { class: at < from && 'earlier', 'data-key': `${counts.get(text)} ${text}` },
      el('time', '', time_text(at)), el('span', 'tag kind ' + kind, kind), el('span', '', el('bdi', '', text), witnesses));
  }).reverse();
}

/**
 * @param {View} view
 * @param {Measure} measure
 */
const members_in = (view, measure) =>
  view.members.filter((one) => one.samples.length > 0 && (!measure.needs_backup || one.has_backup));

/**
 * @param {Member} member
 * @param {Measure} measure
 * @param {Sample | undefined} sample
 */
function value_entry({ name, color }, measure, sample) {
  const value = sample ? measure.value(sample) : null;
  return h('li', { class: color, title: name }, el('span', 'unseen', name), value === null ? '–' : measure.text(value));
}

/** The charts, with one cursor that follows the pointer in all of them. */
class Charts {
  constructor() {
    /** @type {View | null} */
    this.view = null;
    this.is_current = false;
    /** @type {{plot: HTMLElement, client_x: number} | null} */
    this.pointer = null;
    /** @type {Map<HTMLElement, import('./chart.js').Drawing>} by plot */
    this.drawings = new Map();
    this.moment = el('time');
    this.legend = el('ul', 'legend');
    this.presence = this.make_plot();
    this.lines = kMeasures.map((measure) => ({ measure, values: el('ul', 'legend'), plot: this.make_plot() }));
    const figures = this.lines.map(({ measure, values, plot }) =>
      el('figure', 'chart', el('figcaption', '', measure.title, values), plot));
    this.figures = [el('figure', 'chart', el('figcaption', '', this.legend), this.presence), el('div', 'charts', figures)];
  }

  make_plot() {
    const plot = el('div', 'plot');
    /** @param {PointerEvent} event */
    const follow = (event) => {
      this.pointer = event.type === 'pointermove' ? { plot, client_x: event.clientX } : null;
      this.show_values();
    };
    plot.addEventListener('pointermove', follow);
    plot.addEventListener('pointerleave', follow);
    return plot;
  }

  draw() {
    const { view, presence, drawings } = this;
    if (!view || !presence.clientWidth) return;
    redraw(this.legend, view.members.map(legend_entry));
    drawings.clear();
    drawings.set(presence, presence_chart(view, presence.clientWidth, view.members));
    for (const { measure, plot } of this.lines) {
      const members = members_in(view, measure);
      if (measure.needs_backup && members.length === 0) redraw(plot, quiet('No member reports a backup.'));
      else drawings.set(plot, line_chart(view, plot.clientWidth, members, measure));
    }
    for (const [plot, drawing] of drawings) fill(plot, drawing.element);
    this.show_values();
  }

  /** Shows the values under the pointer, or else the latest ones if they are current. */
  show_values() {
    const { view, pointer } = this;
    if (!view) return;
    const under = (pointer && this.drawings.get(pointer.plot)?.time_at(pointer.client_x)) ?? NaN;
    const time = under >= view.from && under <= view.to ? under : null;
    redraw(this.moment, time !== null && time_text(time));
    for (const drawing of this.drawings.values()) drawing.point_at(time);
    /** @param {Member} member */
    const sample_of = ({ samples, absence }) => {
      if (time !== null) return samples.find((one) => one.begin <= time && time <= one.end);
      return this.is_current && !absence ? samples.at(-1) : undefined;
    };
    for (const { measure, values } of this.lines) {
      redraw(values, members_in(view, measure).map((member) => value_entry(member, measure, sample_of(member))));
    }
  }
}

/**
 * @param {string} range in seconds
 * @param {AbortSignal} signal
 */
export function show_history(range, signal) {
  const seconds = Object.hasOwn(kRanges, range) ? range : '3600';
  const charts = new Charts();
  const events = el('ol', 'events log');
  const parts = [...charts.figures, el('h2', '', 'Events'), events];
  const body = el('div', 'history-parts', quiet('Loading…'));
  /** @param {View} view */
  function draw(view) {
    redraw(body, parts);
    redraw(events, event_rows(view));
    charts.view = view;
    charts.is_current = true;
    charts.draw();
  }
  /** @param {Error} error */
  function fail(error) {
    if (is_kind(error, 'denied')) redraw(body, quiet(error.message));
    else if (!charts.view) redraw(body, quiet('Not available.'));
    charts.is_current = false;
    charts.show_values();
  }
  keep_fresh({ load: () => load(Number(seconds), signal), draw, fail, interval_ms: kRefreshMs, signal });
  window.addEventListener('resize', () => charts.draw(), { signal });
  const ranges = Object.entries(kRanges).map(([value, text]) =>
    h('a', { href: '#/history/' + value, 'aria-current': value === seconds && 'true' }, text));
  const choice = h('nav', { class: 'forms', 'aria-label': 'Range' }, ranges);
  return el('div', 'page', el('div', 'title', el('h1', '', 'History'), charts.moment, choice), body);
}
