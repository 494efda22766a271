// The list of leases at #/leases/, and one lease with its keys at #/leases/ID. The member sorts, searches and counts
// (lease_pages.h), so either page needs one small request. The list adds one for each remaining time on the screen.
import { get, send } from './api.js';
import { bytes_of, href } from './bytes.js';
import { ask, button, buttons, el, fact, field, h, name_of, notify, quiet, redraw, warning } from './dom.js';
import { ApiError, is_kind, UnansweredWrite } from './errors.js';
import { count, duration, number } from './formats.js';
import { keep_fresh } from './fresh.js';
import { seconds_left } from './key_store.js';

/** @typedef {import('./api.js').Message} Message */

const kRefreshMs = 3000;
const kKeysInDialog = 8;

/** The position in a list that comes in pages. */
class Pager {
  /** @type {string[]} where each page up to the current one begins, without the first */
  starts = [];

  /**
   * Loads the current page, or the last one before it that still has rows.
   * @param {string} path
   * @param {Record<string, string>} query
   * @param {string} rows the field of the answer that has them
   * @param {AbortSignal} signal
   * @returns {Promise<Message>}
   */
  async load(path, query, rows, signal) {
    const { starts } = this;
    const from = starts.at(-1);
    const answer = await get(`${path}?${new URLSearchParams(from ? { ...query, from } : query)}`, signal);
    if (!from || answer[rows]?.length > 0 || starts !== this.starts) return answer;
    this.starts = starts.slice(0, -1);
    return this.load(path, query, rows, signal);
  }

  /**
   * @param {string | undefined} next where the following page begins
   * @param {() => unknown} refresh
   */
  controls(next, refresh) {
    const starts = this.starts;
    /** @param {string[]} wanted */
    const go_to = (wanted) => async () => {
      this.starts = wanted;
      await refresh();
      window.scrollTo(0, 0);
    };
    return buttons(starts.length > 0 && button('Previous', go_to(starts.slice(0, -1))),
      !!next && button('Next', go_to([...starts, next])));
  }
}

/**
 * A failed load leaves the old data under the frame's warning, but a refusal withdraws it.
 * @param {HTMLElement} body
 * @param {Error} error
 */
function show_failure(body, error) {
  if (is_kind(error, 'denied')) redraw(body, warning(error.message));
  else body.querySelector('.loading')?.remove();
}

const loading = () => el('div', '', el('p', 'quiet loading', 'Loading…'));

// --- the list ---

/** @param {number} seconds */
function remaining_text(seconds) {
  if (seconds < 0) return 'ended';
  return `${seconds > 0 ? duration(seconds) : 'less than 1 s'} left`;
}

/**
 * Only the leader knows the remaining times, and it tells one in each call. So only the rows on the screen get theirs.
 * @param {HTMLElement} body
 * @param {AbortSignal} signal
 * @returns {Promise<Map<string, string>>} the texts by ID
 */
async function load_remaining(body, signal) {
  const rows = [...body.querySelectorAll('.lease')].filter((row) => {
    const { top, bottom } = row.getBoundingClientRect();
    return bottom > 0 && top < innerHeight;
  });
  const ids = rows.map((row) => row.getAttribute('data-key') ?? '');
  const times = await Promise.all(ids.map((id) => seconds_left(String(BigInt.asIntN(64, BigInt('0x' + id))), signal)));
  return new Map(ids.map((id, at) => [id, remaining_text(times[at])]));
}

/**
 * @param {Message} lease
 * @param {string | undefined} remaining
 */
function lease_row(lease, remaining) {
  const keys = lease.has_more_keys ? `over ${count(lease.key_count, 'key')}` : count(lease.key_count, 'key');
  return h('li', { class: 'lease', 'data-key': lease.id },
    h('a', { class: 'code', href: `#/leases/${lease.id}` }, lease.id),
    el('span', 'first-key code', name_of(bytes_of(lease.first_key))),
    el('span', 'about', `${keys}, TTL ${duration(lease.granted_ttl)}`),
    el('span', 'about remaining', remaining));
}

// The list keeps its place while one of its leases is open.
const list_state = { search: '', pager: new Pager() };

/** @param {AbortSignal} signal */
function show_list(signal) {
  const body = loading();
  const { pager } = list_state;
  /** @type {Message | null} */
  let answer = null;
  /** @type {Map<string, string>} */
  let remaining = new Map();

  function draw() {
    if (!answer) return;
    const rows = answer.leases.map((/** @type {Message} */ lease) => lease_row(lease, remaining.get(lease.id)));
    const found = count(answer.count, 'lease') + (list_state.search ? ' found' : '');
    redraw(body, h('p', { class: 'quiet', role: 'status' }, found,
      answer.is_partial && '. Only leases with a key that you may read are listed, and only those keys are counted.'),
    el('ul', 'bare leases', rows), pager.controls(answer.next, refresh));
  }

  /** @param {Message} loaded */
  function set_answer(loaded) {
    const has_other_rows = loaded.leases[0]?.id !== answer?.leases[0]?.id;
    answer = loaded;
    draw();
    if (has_other_rows) refresh_remaining();
  }

  /** @param {Map<string, string>} texts */
  function set_remaining(texts) {
    remaining = texts;
    draw();
  }

  /** @param {Error} error */
  function fail(error) {
    if (is_kind(error, 'denied')) answer = null;
    show_failure(body, error);
  }

  /** @param {Event} event */
  function oninput(event) {
    list_state.search = /** @type {HTMLInputElement} */ (event.currentTarget).value.trim().toLowerCase().replace(/^0x/, '');
    pager.starts = [];
    refresh();
  }

  const refresh = keep_fresh({
    load: () => pager.load('leases', { search: list_state.search }, 'leases', signal),
    draw: set_answer,
    fail,
    interval_ms: kRefreshMs,
    signal,
  });
  const refresh_remaining = keep_fresh({
    load: () => load_remaining(body, signal),
    draw: set_remaining,
    fail: () => set_remaining(new Map()),
    interval_ms: kRefreshMs,
    signal,
  });
  document.addEventListener('scrollend', refresh_remaining, { signal });
  const search = field('Search by ID', 'search',
    { type: 'search', class: 'code', autocapitalize: 'off', maxlength: 40, value: list_state.search, oninput });
  return el('div', 'page', el('h1', '', 'Leases'), search, body);
}

// --- one lease ---

/**
 * What a revocation of the lease deletes.
 * @param {string} id
 * @param {Message} lease with the first page of its keys
 */
function consequences(id, lease) {
  const named = lease.keys.slice(0, kKeysInDialog);
  const others = lease.key_count - named.length;
  const effect = named.length === 0 ? ' has no keys.' : ` will end, and ${count(lease.key_count, 'key')} will be deleted:`;
  return [
    el('p', '', 'Lease ', el('code', '', id), effect),
    el('ul', 'bare', named.map((/** @type {string} */ key) => el('li', 'code', name_of(bytes_of(key)))),
      others > 0 && el('li', 'quiet', `and ${number(others)} more`)),
  ];
}

/**
 * Asks, and revokes the lease if it still has exactly the keys that the question counted.
 * @param {string} id
 */
async function revoke(id) {
  const lease = await get(`leases/${id}`);
  if (!lease.exists) throw new ApiError('unknown_lease');
  if (!lease.may_revoke) throw new ApiError('denied');
  if (!(await ask('Revoke this lease?', consequences(id, lease), 'Revoke', true))) return;
  const answer = await send(`leases/${id}?digest=${lease.digest}`, { method: 'POST' }).catch((error) => {
    throw error.outcome_unknown ? new UnansweredWrite(error, 'The lease may have been revoked, or may still be.') : error;
  });
  if (!answer.revoked) throw new Error('The keys of the lease have changed in the meantime, so it was not revoked.');
  notify(`Lease ${id} revoked.`);
}

/** @param {string} base64 */
function key_row(base64) {
  const key = bytes_of(base64);
  return h('li', { 'data-key': base64 }, h('a', { class: 'code', href: href('key', key) }, name_of(key)));
}

/** @param {Message} lease */
function lease_facts(lease) {
  return el('dl', 'facts',
    fact('Expires in', lease.ttl > 0 ? duration(lease.ttl) : 'less than 1 s'),
    fact('TTL', duration(lease.granted_ttl)),
    fact(lease.has_hidden_keys ? 'Readable keys' : 'Keys', number(lease.key_count)));
}

/**
 * @param {string} id 16 hexadecimal digits
 * @param {AbortSignal} signal
 */
function show_lease(id, signal) {
  const body = loading();
  const actions = buttons();
  const pager = new Pager();

  /** @param {Message} lease */
  function draw(lease) {
    redraw(actions, lease.may_revoke && button('Revoke', () => revoke(id).finally(refresh), 'danger'));
    if (!lease.exists) {
      redraw(body, el('p', '', 'This lease does not exist. It may have expired or been revoked.'));
      return;
    }
    redraw(body, lease_facts(lease), lease.has_hidden_keys && quiet('The lease also has keys that you may not read.'),
      el('ul', 'bare lease-keys', lease.keys.map(key_row)), pager.controls(lease.next, refresh));
  }

  const refresh = keep_fresh({
    load: () => pager.load(`leases/${id}`, {}, 'keys', signal),
    draw,
    fail: (error) => show_failure(body, error),
    interval_ms: kRefreshMs,
    signal,
  });
  return el('div', 'page', h('a', { href: '#/leases/' }, 'All leases'),
    el('div', 'title', el('h1', '', 'Lease ', el('code', '', id)), actions), body);
}

/**
 * @param {string} id from the address, in hexadecimal; empty for the list
 * @param {AbortSignal} signal
 */
export function show_leases(id, signal) {
  if (id === '') return show_list(signal);
  if (/^[0-9a-f]{1,16}$/i.test(id)) return show_lease(id.toLowerCase().padStart(16, '0'), signal);
  return el('div', 'page', el('h1', '', 'Leases'), warning('A lease ID has 1 to 16 hexadecimal digits.'));
}
