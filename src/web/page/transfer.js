// Keys and snapshots as files. The member writes an export or a snapshot, and the browser saves it (web/transfer/downloads.h).
// The page only orders the file and reports how it goes, so a download outlives the page.
import { get, send, sleep } from './api.js';
import { fill, h, notify } from './dom.js';
import { error_for, is_abort } from './errors.js';
import { count, size } from './formats.js';

/** @typedef {{state: string, size: number, sent: number, keys: number, error: string}} Progress */

const kFirstPollMs = 25;
const kPollMs = 500;
// Without a quorum, the member waits for one for 7 s before it reads its own copy.
const kOrderTimeoutMs = 30000;

/** @type {Record<string, string>} */
const kEndings = {
  expired: 'The browser did not start it. Allow downloads from this site.',
  canceled: 'It was canceled in the browser, or its connection broke.',
};

/**
 * Reports each state of a download to `draw` for as long as it is one of `states`.
 * @param {string} id
 * @param {string[]} states
 * @param {(progress: Progress) => void} draw
 * @returns {Promise<Progress>} the first other state
 */
async function follow(id, states, draw) {
  for (let pause_ms = kFirstPollMs; ; pause_ms = Math.min(2 * pause_ms, kPollMs)) {
    const progress = /** @type {Progress} */ (await get('downloads?id=' + id));
    if (!states.includes(progress.state)) return progress;
    draw(progress);
    await sleep(pause_ms);
  }
}

/**
 * Orders a file, gives it to the browser once it is ready, and shows the progress.
 * @param {string} noun names the file in notices
 * @param {Record<string, string>} query
 * @returns {Promise<Progress & {is_local: boolean}>} of a file that was sent whole
 */
async function save(noun, query) {
  const text = h('span', {}, `Preparing the ${noun}…`);
  const bar = h('progress', { 'aria-label': `Progress of the ${noun}` });
  const notice = notify([text, bar], { kind: 'busy' });
  /** @param {Progress} progress */
  function draw_sending(progress) {
    fill(text, `Downloading the ${noun}: ${size(progress.sent)} of ${size(progress.size)}`);
    bar.value = progress.sent / Math.max(1, progress.size);
  }
  let is_with_browser = false;
  let order;
  let last;
  try {
    order = await send('downloads?' + new URLSearchParams(query), { method: 'POST' }, kOrderTimeoutMs);
    const { id, ticket } = order;
    last = await follow(id, ['measuring'], (progress) => fill(text, `Preparing the ${noun}: ${size(progress.size)} so far`));
    is_with_browser = last.state === 'ready';
    if (is_with_browser) h('a', { href: 'download?ticket=' + ticket, download: '' }).click();
    last = await follow(id, ['ready', 'sending'], draw_sending);
  } catch (error) {
    if (is_abort(error)) throw error;
    const outcome = is_with_browser ? "may have failed: see the browser's list of downloads" : 'failed';
    throw new Error(`The download of the ${noun} ${outcome}. ${/** @type {Error} */ (error).message}`);
  } finally {
    notice.remove();
  }
  if (last.state === 'sent') return { ...last, is_local: order.is_local };
  throw new Error(`The download of the ${noun} failed. ${kEndings[last.state] ?? error_for(last.error).message}`);
}

/**
 * @param {string} text
 * @param {boolean} is_local
 */
function notify_saved(text, is_local) {
  if (!is_local) notify(text);
  else notify(`${text} No quorum confirmed this member's copy, so the file may lack the latest writes.`, { kind: 'bad' });
}

/** @param {string} folder */
export async function export_folder(folder) {
  const saved = await save('export', { file: 'export', prefix: btoa(folder) });
  notify_saved(`Exported ${count(saved.keys, 'key')}, ${size(saved.size)}.`, saved.is_local);
}

export async function download_snapshot() {
  const saved = await save('snapshot', { file: 'snapshot' });
  notify_saved(`Snapshot downloaded, ${size(saved.size)}.`, saved.is_local);
}
