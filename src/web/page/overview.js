// The start page: the server's health report with remedies, the backup, space, quotas and load.
import { call, read, session } from './api.js';
import { bytes_of, href, show } from './bytes.js';
import { button, buttons, el, fact, h, name_of, quiet, redraw, table } from './dom.js';
import { ApiError, is_kind } from './errors.js';
import { duration, number, size, time_text } from './formats.js';
import { keep_fresh } from './fresh.js';
import { leader_of, show_health, show_unknown_health } from './health.js';
import { compact, compare_data, disarm_alarms, move_leader } from './maintenance.js';
import { observe_members } from './members.js';
import { knows_grants, may } from './rights.js';
import { download_snapshot } from './transfer.js';

/** @typedef {import('./api.js').Message} Message */
/** @typedef {import('./dom.js').Child} Child */
/** @typedef {import('./formats.js').Integer} Integer */

const kHealthMs = 3000;
const kLoadMs = 2000;
// Adding up the folders reads the whole index. The pause between two sums is this many times as long as one takes.
const kUsagePauseFactor = 30;
const kUsageMsMax = 60000;
const kRowsMax = 8;

// --- the store ---

/** @param {Message[]} states */
function backup_text(states) {
  const backup = leader_of(states)?.backup ?? states.find((state) => state.backup)?.backup;
  if (!backup) return 'None. Start the members with --backup-url.';
  if (backup.error) return (backup.starting ? 'Starting: ' : 'Failing: ') + backup.error;
  return backup.behind_ms >= 1000 ? `${duration(backup.behind_ms / 1000)} behind` : 'Up to date';
}

/**
 * @param {Integer} revision
 * @param {Integer} unix_ms
 */
const backup_point = (revision, unix_ms) =>
  [unix_ms && time_text(unix_ms) + ' ', el('span', 'about', `(revision ${number(revision)})`)];

/**
 * The member that has verified the most decides, because any member may be the writer.
 * @param {Message[]} states
 */
function restorable_range(states) {
  const backups = states.map((state) => state.backup).filter((backup) => backup?.restorable_to_revision);
  const [best] = backups.sort((a, b) => b.restorable_to_revision - a.restorable_to_revision);
  return best && fact('Restorable', backup_point(best.restorable_from_revision, best.restorable_from_unix_ms), ' to ',
    backup_point(best.restorable_to_revision, best.restorable_to_unix_ms));
}

/**
 * As in "2 MB of 8 MB" with a meter, or only the amount if there is no limit.
 * @param {(amount: Integer) => string} text
 * @param {Integer} used
 * @param {Integer} limit
 */
function share(text, used, limit) {
  const max = Number(limit ?? 0);
  if (max <= 0) return text(used);
  const meter = h('meter', { max, high: max * 0.8, optimum: 0, value: used ?? 0, 'aria-label': 'Quota used' });
  return [`${text(used)} of ${text(max)}`, meter];
}

/**
 * @param {Message} answer of browse/members
 * @param {boolean} is_current otherwise the leader and the backup may have changed
 */
function store_facts(answer, is_current) {
  /** @type {Message[]} */
  const states = answer.members;
  const own = states.find((state) => state.member.ID === answer.header.member_id)?.status;
  return el('dl', 'facts',
    fact('Leader', is_current ? leader_of(states)?.member.name || 'none' : 'unknown'),
    fact('Revision', number(answer.header.revision)),
    fact('Backup', is_current ? backup_text(states) : 'unknown'),
    restorable_range(states),
    fact('Space in use', own?.dbSize ? share(size, own.dbSizeInUse, own.dbSizeQuota) : 'unknown'));
}

// --- tables ---

/** @param {string | undefined} base64 */
function folder_link(base64) {
  const name = bytes_of(base64);
  return h('a', { class: 'code', href: href('keys', name) }, name_of(name, 60) ?? '(no folder)');
}

/**
 * @param {Message[]} rows
 * @param {string[]} fields
 */
function total(rows, ...fields) {
  return rows.flatMap((row) => fields.map((field) => Number(row[field] ?? 0))).reduce((sum, value) => sum + value, 0);
}

/**
 * The rows of the heaviest folders, and one for the total of all.
 * @param {Message[]} folders
 * @param {string} name the field that names a folder
 * @param {string[]} weights the fields whose sum orders them
 * @param {(some: Message[]) => Child[]} cells_of
 */
function folder_rows(folders, name, weights, cells_of) {
  const weighed = folders.map((folder) => ({ folder, weight: total([folder], ...weights) }));
  const rows = weighed.sort((a, b) => b.weight - a.weight).slice(0, kRowsMax).map(({ folder }) =>
    ({ key: 'folder ' + folder[name], cells: [folder_link(folder[name]), ...cells_of([folder])] }));
  return [...rows, { key: 'total', cells: ['Total', ...cells_of(folders)] }];
}

/** @param {Message} answer of browse/usage */
function usage_table({ parts = [] }) {
  const rows = folder_rows(parts, 'name', ['bytes', 'history_bytes'],
    (some) => [number(total(some, 'keys')), size(total(some, 'bytes')), size(total(some, 'history_bytes'))]);
  return el('div', 'folders', table(['Folder', 'Keys', 'Live', 'History'], rows));
}

/** @param {Message} quota */
function quota_row({ definition, used_bytes, used_keys, exceeded }) {
  const cells = [
    [folder_link(definition.prefix), definition.observe && ' (observed)'],
    share(size, used_bytes, definition.bytes),
    share(number, used_keys, definition.keys),
    definition.write_rate ? size(definition.write_rate) + '/s' : 'unlimited',
    number(exceeded),
  ];
  return { key: definition.prefix ?? '', cells };
}

/** @param {Message} answer of browse/usage */
function quota_card({ quotas = [], quota_count }) {
  return quotas.length > 0 && el('section', 'card quotas', el('h2', '', 'Quotas'),
    table(['Prefix', 'Size with history', 'Keys', 'Write rate', 'Exceeded'], quotas.slice(0, kRowsMax).map(quota_row)),
    quota_count > kRowsMax && quiet(`The fullest of ${number(quota_count)}; etcdctl quota list shows all.`));
}

/** @param {Message} answer of browse/traffic */
function load_table({ folders = [], slowest = [], window_ms }) {
  /** @type {(some: Message[], field: string) => number} */
  const rate = (some, field) => (total(some, field) * 1000) / (window_ms || 1);
  const rows = folder_rows(folders, 'folder', ['reads', 'writes'], (some) =>
    [...['reads', 'writes', 'failures'].map((field) => rate(some, field).toFixed(1)), size(rate(some, 'bytes_out'))]);
  const [slow] = slowest;
  return [
    el('div', 'folders', table(['Folder', 'Reads/s', 'Writes/s', 'Failed/s', 'Out/s'], rows)),
    slow && el('p', 'about', `Slowest call in the last minute: ${slow.method.split('/').pop()}`,
      slow.key && ` ${show(bytes_of(slow.key))}`, `, ${number(Math.round(slow.took_us / 1000))}\u00a0ms`),
  ];
}

// --- the page ---

const placeholder = () => el('div', '', quiet('Loading…'));

/**
 * Figures stay under the frame's warning of their age, unless the user may no longer see them.
 * @param {HTMLElement} place
 * @param {Error} error
 */
function show_failure(place, error) {
  if (is_kind(error, 'denied')) redraw(place, quiet('You do not have permission to see this.'));
  else if (!place.querySelector('table, dl')) redraw(place, quiet('Not available.'));
}

/**
 * @param {() => Child} actions
 * @param {AbortSignal} signal
 */
function follow_members(actions, signal) {
  const health = placeholder();
  const store = placeholder();
  /** @type {Message | null} */
  let last = null;
  /** @param {Message} answer */
  function draw(answer) {
    last = answer;
    observe_members(answer);
    redraw(health, show_health(answer.health));
    redraw(store, store_facts(answer, true), session.root && actions());
  }
  /** @param {Error} error */
  function fail(error) {
    redraw(health, show_unknown_health(error));
    if (last) redraw(store, store_facts(last, false), session.root && actions());
    show_failure(store, error);
  }
  const refresh = keep_fresh({ load: () => call('browse/members', {}, signal), draw, fail, interval_ms: kHealthMs, signal });
  return { health, store, refresh };
}

/** @param {AbortSignal} signal */
function follow_usage(signal) {
  const usage = placeholder();
  const quotas = el('div', 'cards');
  let took_ms = [0, 0]; // The shorter of the last two counts, because a member that has hung once is not slow.
  async function load() {
    // The call needs all keys, and its denial would be a line in the audit log.
    if (knows_grants() && !may('READ', '\0')) throw new ApiError('denied');
    const began = performance.now();
    const answer = await read('browse/usage', {}, signal);
    took_ms = [took_ms[1], performance.now() - began];
    return answer;
  }
  /** @param {Message} answer */
  function draw(answer) {
    redraw(usage, usage_table(answer));
    redraw(quotas, quota_card(answer));
  }
  /** @param {Error} error */
  function fail(error) {
    show_failure(usage, error);
    if (is_kind(error, 'denied')) redraw(quotas);
  }
  const interval_ms = () => Math.min(Math.max(kHealthMs, Math.min(...took_ms) * kUsagePauseFactor), kUsageMsMax);
  return { usage, quotas, refresh: keep_fresh({ load, draw, fail, interval_ms, signal }) };
}

/** @param {AbortSignal} signal */
function follow_load(signal) {
  const place = placeholder();
  keep_fresh({
    // A refused call would count as a failure in the member's own figures.
    load: () => (session.root ? call('browse/traffic', {}, signal) : Promise.reject(new ApiError('denied'))),
    draw: (answer) => redraw(place, load_table(answer)),
    fail: (error) => show_failure(place, error),
    interval_ms: kLoadMs,
    signal,
  });
  return place;
}

/** @param {AbortSignal} signal */
export function show_overview(signal) {
  const members = follow_members(actions, signal);
  const space = follow_usage(signal);
  /**
   * @param {string} label
   * @param {() => Promise<unknown>} run
   */
  function change(label, run) {
    return button(label, async () => {
      await run();
      await Promise.all([members.refresh(), space.refresh()]);
    });
  }
  /** @returns {Child} */
  function actions() {
    return buttons(change('Compact', compact), change('Disarm alarms', disarm_alarms),
      button('Download snapshot', download_snapshot), change('Move leader', move_leader),
      button('Compare data', () => compare_data(signal)));
  }
  /** @type {(title: string, body: Child) => Child} */
  const card = (title, body) => el('section', 'card', el('h2', '', title), body);
  const load = follow_load(signal);
  const cards = [card('Store', members.store), card('Space by folder', space.usage), card('Load on this member', load)];
  return el('div', 'page overview', members.health, el('div', 'cards', cards), space.quotas);
}
