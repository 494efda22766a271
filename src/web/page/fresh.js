// Keeps what a page shows up to date, and tells the user its age. One line of the frame speaks for all of the page's data.
import { last_read, sleep, visible } from './api.js';
import { by_id, el, redraw } from './dom.js';
import { ApiError, is_kind } from './errors.js';
import { duration } from './formats.js';
import { is_at_learner, member_advice, observe_failure } from './members.js';

/**
 * @typedef {object} Source
 * @property {number | null} loaded_at when its last successful load began, in the milliseconds of Date.now()
 * @property {Error | null} problem why the last load failed
 */

// A load that takes longer counts as failed until it ends, so that a member that hangs is noticed before the call's timeout.
const kPatienceMs = 4000;

/** @type {Set<Source>} */
const sources = new Set();
let rights_changes = 0;

/** @param {Source[]} some */
function age_of(some) {
  const times = some.flatMap((source) => source.loaded_at ?? []);
  return times.length === 0 ? null : duration((Date.now() - Math.min(...times)) / 1000);
}

/** Why the page may be wrong, or null if it is current. */
function doubt() {
  // A refusal is a current answer, which the page shows in place of its data.
  const failing = [...sources].filter(({ problem }) => problem && !is_kind(problem, 'denied', 'login'));
  if (failing.length > 0) {
    const age = age_of(failing);
    const { problem } = failing[0];
    return [problem?.message, age && ` What is shown is ${age} old.`, member_advice(problem)];
  }
  const problem = last_read.problem ?? (sources.size > 0 && is_at_learner() ? new ApiError('learner') : null);
  return problem && [problem.message, ' Its local copy is shown, and may be out of date.', member_advice(problem)];
}

function show_freshness() {
  if (sources.size === 0) last_read.problem = null;
  const text = doubt();
  const age = age_of([...sources]);
  redraw(by_id('stale'), text);
  by_id('stale').hidden = !text;
  redraw(by_id('age'), age && [el('span', 'if-wide', 'Updated '), `${age} ago`]);
}

/**
 * Loads and draws now, and then at an interval while the page is visible, until `signal` aborts.
 * @template Data
 * @param {object} options
 * @param {(signal: AbortSignal) => Promise<Data>} options.load
 * @param {(data: Data) => void} options.draw
 * @param {(error: Error) => void} [options.fail] withdraws what must not stay without a current answer, such as "Healthy".
 *   It is also called while a load is overdue. The frame shows the error, unless the user lacks a permission.
 * @param {number | (() => number)} options.interval_ms
 * @param {number} [options.patience_ms] after which a load is overdue
 * @param {AbortSignal} options.signal
 * @returns {() => Promise<void>} loads and draws at once, as after a write; it never rejects
 */
export function keep_fresh({ load, draw, fail, interval_ms, patience_ms = kPatienceMs, signal }) {
  /** @type {Source} */
  const source = { loaded_at: null, problem: null };
  let started = 0;
  let settled = 0; // An answer is dropped if that of a later load has arrived.
  let denied_at = -1; // the value of `rights_changes` when the last load began, if it was denied

  /** @param {Error} error */
  function set_problem(error) {
    source.problem = error;
    if (is_kind(error, 'denied')) source.loaded_at = null; // The page withdraws that data, so it no longer ages.
    if (is_kind(error, 'unreachable', 'starting')) observe_failure();
    fail?.(error);
  }

  async function refresh() {
    const turn = ++started;
    const began = Date.now();
    const rights = rights_changes;
    const is_newest = () => turn > settled && !signal.aborted;
    const overdue = setTimeout(() => is_newest() && set_problem(source.problem ?? new ApiError('unreachable')), patience_ms);
    try {
      const data = await load(signal);
      if (is_newest()) {
        draw(data);
        source.loaded_at = began;
        source.problem = null;
      }
    } catch (error) {
      if (is_newest()) set_problem(/** @type {Error} */ (error));
    }
    denied_at = is_kind(source.problem, 'denied') ? rights : -1;
    clearTimeout(overdue);
    settled = Math.max(settled, turn);
    show_freshness();
  }

  async function poll() {
    sources.add(source);
    while (!signal.aborted) {
      // Each denial is a line in the audit log.
      if (denied_at !== rights_changes) await refresh();
      const pause_ms = typeof interval_ms === 'number' ? interval_ms : interval_ms();
      // A failure is tried again soon also where the interval is long, so that the page recovers with the member.
      await sleep(source.problem ? Math.min(pause_ms, 2000) : pause_ms, signal);
      await visible(signal);
    }
  }

  signal.addEventListener('abort', () => {
    sources.delete(source);
    show_freshness();
  });
  if (!signal.aborted) poll();
  return refresh;
}

window.addEventListener('rights-changed', () => ++rights_changes);
setInterval(show_freshness, 1000);
