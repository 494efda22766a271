// SVG drawings on a common time axis. All times are in milliseconds since 1970.

/** @typedef {{at: number, kind: string, text: string}} Moment */
/** @typedef {{from: number, to: number, events: Moment[]}} View */
/** @typedef {{begin: number, end: number} & Record<string, any>} Sample */
/** @typedef {{name: string, color: string, samples: Sample[]}} Series */
/** @typedef {(time: number) => number} Scale from a time to its x */
/**
 * @typedef {object} Measure
 * @property {string} title
 * @property {(sample: Sample) => number | null} value null leaves a gap
 * @property {(value: number) => string} text
 * @property {number} least the axis reaches at least this far
 */
/**
 * @typedef {object} Drawing
 * @property {SVGElement} element
 * @property {(client_x: number) => number} time_at the time under the pointer
 * @property {(time: number | null) => void} point_at moves the cursor; null hides it
 */

const kLeft = 58;
const kNamesWidth = 96;
const kRight = 10;
const kTop = 12;
const kAxisHeight = 20;
const kPlotHeight = 104;
const kRowHeight = 20;
const kTickWidthMin = 56;
const kOutside = -9;
const kMinuteMs = 60000;
const kGapMs = 500;
const kTickMinutes = [1, 2, 5, 10, 15, 30, 60, 120, 180, 360, 720];

/**
 * @param {string} name
 * @param {Record<string, string | number>} attributes
 * @param {(SVGElement | SVGElement[] | string)[]} children
 * @returns {SVGElement}
 */
function svg(name, attributes, ...children) {
  const element = document.createElementNS('http://www.w3.org/2000/svg', name);
  for (const [key, value] of Object.entries(attributes)) element.setAttribute(key, String(value));
  element.append(...children.flat());
  return element;
}

/** @param {number} time */
const clock_text = (time) => new Date(time).toLocaleTimeString('en-GB');

/**
 * Whether one span continues another without a gap.
 * @param {{end: number}} earlier
 * @param {{begin: number}} later
 */
export const touch = (earlier, later) => later.begin - earlier.end < kGapMs;

/**
 * Round local times, as many as have room for their labels.
 * @param {View} view
 * @param {number} width
 */
function time_ticks({ from, to }, width) {
  const minutes = kTickMinutes.find((each) => (each * kMinuteMs * width) / (to - from) >= kTickWidthMin) ?? 24 * 60;
  const step = minutes * kMinuteMs;
  const offset = new Date(to).getTimezoneOffset() * kMinuteMs;
  const ticks = [];
  for (let at = Math.ceil((from - offset) / step) * step + offset; at <= to; at += step) ticks.push(at);
  return ticks;
}

/**
 * Draws the axis, the events and the cursor around the result of `draw`.
 * @param {View} view
 * @param {{width: number, height: number, left: number, label: string}} shape
 * @param {(x: Scale) => SVGElement[]} draw
 * @returns {Drawing}
 */
function frame(view, { width, height, left, label }, draw) {
  const span = view.to - view.from;
  const inner = width - left - kRight;
  const bottom = kTop + height;
  /** @type {Scale} */
  const x = (time) => left + Math.max(0, Math.round((10 * inner * (time - view.from)) / span) / 10);
  /** @type {(kind: string, at: number, y1: number, y2: number) => SVGElement} */
  const upright = (kind, at, y1, y2) => svg('line', { class: kind, x1: at, x2: at, y1, y2 });
  const ticks = time_ticks(view, inner).flatMap((at) => [
    upright('grid', x(at), bottom, bottom + 4),
    svg('text', { class: 'time', x: Math.min(x(at), width - 17), y: bottom + 16 }, clock_text(at).slice(0, 5)),
  ]);
  const moments = view.events.map((event) => upright('moment ' + event.kind, x(event.at), kTop, bottom));
  const cursor = upright('cursor', kOutside, kTop, bottom);
  const attributes = { viewBox: `0 0 ${width} ${bottom + kAxisHeight}`, role: 'img', 'aria-label': label };
  const element = svg('svg', attributes, ticks, moments, draw(x), cursor);
  return {
    element,
    time_at: (client_x) => view.from + (span * (client_x - element.getBoundingClientRect().left - left)) / inner,
    point_at(time) {
      for (const name of ['x1', 'x2']) cursor.setAttribute(name, String(time === null ? kOutside : x(time)));
    },
  };
}

/**
 * Twice a round number, so that the middle of the axis is round too.
 * @param {number} most
 */
function axis_top(most) {
  const power = 10 ** Math.floor(Math.log10(most / 2));
  return 2 * power * ([1, 2, 3, 4, 5].find((factor) => 2 * factor * power >= most) ?? 10);
}

/**
 * A path through the samples, with gaps where they have no value or do not touch.
 * @param {Sample[]} samples
 * @param {Scale} x
 * @param {(sample: Sample) => number | null} y_of
 */
function path_through(samples, x, y_of) {
  let path = '';
  /** @type {Sample | null} */
  let before = null;
  for (const sample of samples) {
    const y = y_of(sample);
    if (y === null) continue;
    if (!before || !touch(before, sample)) path += `M${x(sample.begin)} ${y}`;
    path += `L${x(sample.end)} ${y}`;
    before = sample;
  }
  return path;
}

/**
 * One line for each member.
 * @param {View} view
 * @param {number} width
 * @param {Series[]} members
 * @param {Measure} measure
 */
export function line_chart(view, width, members, { title, value, text, least }) {
  const top = axis_top(members.flatMap(({ samples }) => samples).reduce((most, one) => Math.max(most, value(one) ?? 0), least));
  /** @param {number} level */
  const y = (level) => Math.round(10 * (kTop + kPlotHeight * (1 - level / top))) / 10;
  /** @param {Sample} sample */
  function y_of(sample) {
    const level = value(sample);
    return level === null ? null : y(level);
  }
  const levels = [0, top / 2, top].flatMap((level) => [
    svg('line', { class: 'grid', x1: kLeft, x2: width - kRight, y1: y(level), y2: y(level) }),
    svg('text', { class: 'level', x: kLeft - 6, y: y(level) }, level ? text(level) : '0'),
  ]);
  return frame(view, { width, height: kPlotHeight, left: kLeft, label: title }, (x) => [
    ...levels,
    ...members.map(({ samples, color }) => svg('path', { class: 'series ' + color, d: path_through(samples, x, y_of) })),
  ]);
}

/** @param {number} row */
const row_middle = (row) => kTop + kRowHeight * (row + 0.5);

/**
 * @param {number} row
 * @param {string} name
 */
function row_label(row, name) {
  const text = name.length > 12 ? `${name.slice(0, 5)}…${name.slice(-6)}` : name;
  return svg('text', { class: 'level', x: kNamesWidth - 8, y: row_middle(row) }, text);
}

/**
 * A row of event marks, and for each member a bar over the times of its samples.
 * @param {View} view
 * @param {number} width
 * @param {Series[]} members
 */
export function presence_chart(view, width, members) {
  const height = kRowHeight * (members.length + 1);
  return frame(view, { width, height, left: kNamesWidth, label: 'Events, and when each member ran' }, (x) => [
    row_label(0, 'Events'),
    ...view.events.map((event) => svg('circle', { class: 'mark ' + event.kind, cx: x(event.at), cy: row_middle(0), r: 5 },
      svg('title', {}, `${clock_text(event.at)} ${event.text}`))),
    ...members.flatMap(({ name, samples, color }, at) => [
      row_label(at + 1, name),
      svg('path', { class: 'bar track', d: `M${kNamesWidth} ${row_middle(at + 1)}H${width - kRight}` }),
      svg('path', { class: 'bar ' + color, d: path_through(samples, x, () => row_middle(at + 1)) }),
    ]),
  ]);
}
