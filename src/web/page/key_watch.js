// The watch pane: the latest changes in a folder, the newest first. It says when it is interrupted, and where it has a gap.
import { watch } from './api.js';
import { bytes_of, href, is_secret, range_of } from './bytes.js';
import { button, el, h, name_of, quiet, redraw, warning } from './dom.js';
import { is_kind } from './errors.js';
import { count, number, size } from './formats.js';
import { name_in } from './key_list.js';

const kRowsMax = 300;
const kValueLengthMax = 80;

const now = () => el('time', '', new Date().toLocaleTimeString('en-GB'));

/**
 * @param {string} folder
 * @param {import('./api.js').Message} event
 */
function show_event(folder, { kv, type }) {
  const key = bytes_of(kv.key);
  const value = bytes_of(kv.value);
  const link = h('a', { href: href('key', key) }, name_in(folder, key));
  const revision = `Revision ${number(kv.mod_revision)}`;
  if (type === 'DELETE') return el('li', '', now(), el('span', 'tag bad', 'deleted'), link, el('span', 'about', revision));
  return el('li', '', now(), el('span', 'tag good', kv.version === '1' ? 'created' : 'changed'), link,
    el('span', 'about', `${revision}, ${size(value.length)}`),
    el('span', 'about value', is_secret(key, value) ? '(secret)' : name_of(value, kValueLengthMax)));
}

/** @param {string} reason */
const show_gap = (reason) =>
  el('li', '', now(), el('span', 'tag bad', 'gap'), el('span', '', `Changes may be missing here. ${reason}`));

/**
 * @param {string} folder
 * @param {AbortSignal} signal
 */
export function show_watch(folder, signal) {
  const rows = el('ol', 'events');
  const status = h('div', { role: 'status' }, quiet('Connecting…'));
  let seen = 0;
  let gaps = 0;

  function summary() {
    const text = seen === 0 ? 'Waiting for changes…' : `${count(seen, 'change')} so far.`;
    return [
      quiet(text, seen > kRowsMax && ` The last ${kRowsMax} are shown.`),
      gaps > 0 && warning('Changes may have been missed. See the rows marked as a gap.'),
    ];
  }

  async function follow() {
    for await (const { events, problem } of watch(range_of(folder), signal)) {
      seen += events.length;
      rows.prepend(...events.slice(-kRowsMax).map((event) => show_event(folder, event)).reverse());
      while (rows.children.length > kRowsMax) rows.lastChild?.remove();
      redraw(status, problem ? warning(`${problem.message} The watch will resume where it stopped.`) : summary());
    }
  }

  async function run() {
    while (!signal.aborted) {
      try {
        await follow();
      } catch (error) {
        if (!is_kind(error, 'compacted', 'future_revision')) throw error;
        ++gaps;
        rows.prepend(show_gap(is_kind(error, 'compacted') ? 'The history was compacted before the watch could read it.'
          : 'The store has gone back to an older revision.'));
      }
    }
  }

  /** @param {Error} error */
  function show_end(error) {
    redraw(status, warning(`The watch has stopped. ${error.message} `, button('Start again', start_again, 'plain')));
  }

  function start_again() {
    rows.prepend(show_gap('The watch had stopped.'));
    run().catch(show_end);
  }

  run().catch(show_end);
  return el('div', 'watch', el('h1', '', 'Changes in ', el('code', '', name_of(folder) || 'all keys')), status, rows);
}
