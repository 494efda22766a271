// SVG drawings on a common time axis. A view is {from, to, events}; all times are in ms since 1970.

const kLeft = 58, kRight = 10, kTop = 12, kAxisHeight = 20, kPlotHeight = 104, kRowHeight = 20;
const kMinuteMs = 60000;
const kGapMs = 500; // spans that are closer than this touch
const kTickMinutes = [1, 2, 5, 10, 15, 30, 60, 120, 180, 360, 720];

function svg(name, attributes, ...children) {
  const element = document.createElementNS('http://www.w3.org/2000/svg', name);
  for (const [key, value] of Object.entries(attributes)) element.setAttribute(key, value);
  element.append(...children.flat());
  return element;
}

export const clock_text = (ms) => new Date(ms).toLocaleTimeString('en-GB');
export const touch = (earlier, later) => later.begin - earlier.end < kGapMs;

// Round local times, as many as have room for their labels.
function time_ticks({ from, to }, width) {
  const step = kMinuteMs * (kTickMinutes.find((minutes) => (minutes * kMinuteMs * width) / (to - from) >= 56) || 1440);
  const offset = new Date(to).getTimezoneOffset() * kMinuteMs, ticks = [];
  for (let at = Math.ceil((from - offset) / step) * step + offset; at <= to; at += step) ticks.push(at);
  return ticks;
}

// Draws the axis, the events and the cursor around `draw(x)`. The element's `time_at(event)` is the time under the pointer, and
// its `point_at(time)` moves the cursor; null hides it.
function frame(view, width, height, label, left, draw) {
  const span = view.to - view.from, inner = width - left - kRight, bottom = kTop + height;
  const x = (time) => left + Math.max(0, Math.round((10 * inner * (time - view.from)) / span) / 10);
  const upright = (kind, at, y1, y2) => svg('line', { class: kind, x1: at, x2: at, y1, y2 });
  const cursor = upright('cursor', -9, kTop, bottom);
  const element = svg('svg', { viewBox: `0 0 ${width} ${bottom + kAxisHeight}`, role: 'img', 'aria-label': label },
    time_ticks(view, inner).flatMap((at) => [upright('grid', x(at), bottom, bottom + 4),
      svg('text', { class: 'time', x: Math.min(x(at), width - 17), y: bottom + 16 }, clock_text(at).slice(0, 5))]),
    view.events.map((event) => upright('moment ' + event.kind, x(event.at), kTop, bottom)), draw(x), cursor);
  element.time_at = (event) => view.from + (span * (event.clientX - element.getBoundingClientRect().left - left)) / inner;
  element.point_at = (time) => ['x1', 'x2'].forEach((name) => cursor.setAttribute(name, time === null ? -9 : x(time)));
  return element;
}

// Twice a round number, so that the middle of the axis is round too.
function axis_top(most) {
  const power = 10 ** Math.floor(Math.log10(most / 2));
  return 2 * power * [1, 2, 3, 4, 5, 10].find((factor) => 2 * factor * power >= most);
}

// One line for each member. A sample without a value leaves a gap.
export function line_chart(view, width, members, { title, value, text, least }) {
  const top = axis_top(Math.max(least, ...members.map(({ samples }) => Math.max(...samples.map((one) => value(one) ?? 0)))));
  const y = (level) => (kTop + kPlotHeight * (1 - level / top)).toFixed(1);
  const path = (samples, x) => samples.map((sample, at) => {
    if (value(sample) === null) return '';
    const before = samples[at - 1], level = y(value(sample));
    const is_joined = before && value(before) !== null && touch(before, sample);
    return `${is_joined ? '' : `M${x(sample.begin)} ${level}`}L${x(sample.end)} ${level}`;
  }).join('');
  return frame(view, width, kPlotHeight, title, kLeft, (x) => [
    ...[0, top / 2, top].flatMap((level) => [
      svg('line', { class: 'grid', x1: kLeft, x2: width - kRight, y1: y(level), y2: y(level) }),
      svg('text', { class: 'level', x: kLeft - 6, y: y(level) }, level ? text(level) : '0')]),
    ...members.map(({ samples, color }) => svg('path', { class: 'series ' + color, d: path(samples, x) }))]);
}

// A row of event marks, and for each member a bar over the times of its samples.
export function presence_chart(view, width, members) {
  const left = 96, y = (row) => kTop + kRowHeight * (row + 0.5);
  const label = (row, name) => svg('text', { class: 'level', x: left - 8, y: y(row) },
    name.length > 12 ? `${name.slice(0, 5)}…${name.slice(-6)}` : name);
  const bars = (samples, x, row) => samples.map((sample, at) =>
    `${at && touch(samples[at - 1], sample) ? '' : `M${x(sample.begin)} ${y(row)}`}H${x(sample.end)}`).join('');
  return frame(view, width, kRowHeight * (members.length + 1), 'Events, and when each member ran', left, (x) => [
    label(0, 'Events'),
    ...view.events.map((event) => svg('circle', { class: 'mark ' + event.kind, cx: x(event.at), cy: y(0), r: 5 },
      svg('title', {}, `${clock_text(event.at)} ${event.text}`))),
    ...members.flatMap(({ name, samples, color }, at) => [label(at + 1, name),
      svg('path', { class: 'bar track', d: `M${left} ${y(at + 1)}H${width - kRight}` }),
      svg('path', { class: 'bar ' + color, d: bars(samples, x, at + 1) })])]);
}
