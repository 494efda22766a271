// The overview's actions on the store and the cluster. Each asks for the present state when it begins.
import { call } from './api.js';
import { ask, button, buttons, el, field, h, notify, open_dialog, select } from './dom.js';
import { ApiError, is_kind, UnansweredWrite } from './errors.js';
import { count, number, time_text } from './formats.js';
import { leader_of, show_health } from './health.js';
import { console_of } from './members.js';

/** @typedef {import('./api.js').Message} Message */

const kWholeStoreMs = 300000; // for calls that read all data

/**
 * @param {string} path
 * @param {Message} body
 * @param {number} [timeout_ms]
 */
async function write(path, body, timeout_ms) {
  try {
    await call(path, body, undefined, timeout_ms);
  } catch (error) {
    throw error instanceof ApiError && error.outcome_unknown ? new UnansweredWrite(error) : error;
  }
}

export async function compact() {
  const newest = (await call('browse/members')).header.revision;
  const limits = { type: 'number', min: 1, max: newest, value: newest, required: true };
  const input = await ask('Compact the history?', [
    el('p', '', 'Versions before this revision are deleted for good. Watchers that are behind it must start over.'),
    field(`Revision, at most ${number(newest)}`, 'revision', limits),
  ], 'Compact', true);
  if (!input) return;
  const revision = Number(input.revision); // The field also accepts 1e3.
  try {
    await write('kv/compaction', { revision: String(revision), physical: true }, kWholeStoreMs);
    notify(`Compacted up to revision ${number(revision)}.`);
  } catch (error) {
    if (!is_kind(error, 'compacted')) throw error;
    notify(`The history before revision ${number(revision)} is already compacted.`);
  }
}

export async function disarm_alarms() {
  /** @type {Message[]} */
  const alarms = (await call('maintenance/alarm', { action: 'GET' })).alarms ?? [];
  if (alarms.length === 0) {
    notify('No alarm is active.');
    return;
  }
  const text = `Active: ${[...new Set(alarms.map((one) => one.alarm))].join(', ')}. Fix the cause first.`;
  if (!(await ask('Disarm all alarms?', el('p', '', text), 'Disarm', true))) return;
  for (const alarm of alarms) await write('maintenance/alarm', { ...alarm, action: 'DEACTIVATE' });
  notify('Alarms disarmed.');
}

/** @param {{name: string, clientURLs?: string[]}} leader */
async function offer_console_of(leader) {
  const text = `Only the leader, ${leader.name}, can hand over. Use its console or etcdctl move-leader.`;
  const url = console_of(leader);
  if (!url) throw new Error(text);
  if (await ask('Move the leader', el('p', '', text), 'Open its console')) location.assign(url);
}

export async function move_leader() {
  const answer = await call('browse/members');
  /** @type {Message[]} */
  const states = answer.members;
  const leader = leader_of(states)?.member;
  if (!leader) throw new ApiError('no_quorum', 'There is no leader.');
  if (leader.ID !== answer.header.member_id) {
    await offer_console_of(leader);
    return;
  }
  const voters = states.filter(({ member, status }) => status && member !== leader && !member.isLearner);
  if (voters.length === 0) throw new Error('No other voter is running.');
  const options = voters.map(({ member }) => [member.ID, member.name]);
  const input = await ask('Move the leader', select('New leader', 'targetID', options), 'Move');
  if (!input) return;
  await write('maintenance/transfer-leadership', input);
  notify('Leader moved.');
}

/**
 * Hashing reads all data, so it runs only on request. Its report is of one moment, and therefore no part of the page.
 * @param {AbortSignal} signal
 */
export async function compare_data(signal) {
  const { health } = await call('browse/members', { compare_data: true }, signal, kWholeStoreMs);
  const compared = health.members_compared ?? 0;
  const title = compared < 2 ? 'No data was compared' : `Data of ${count(compared, 'member')} compared`;
  const close = () => dialog.remove();
  /** @type {HTMLDialogElement} */
  const dialog = h('dialog', { class: 'comparison', 'aria-label': title, onclose: close },
    el('h2', '', title), compared < 2 && el('p', '', 'That takes two members that answer.'),
    compared > 1 && el('p', '', health.is_data_equal ? 'Their data is equal.' : 'Their data was not found equal.'),
    el('p', 'about', `The state at ${time_text(Date.now())}:`), show_health(health),
    buttons(button('Close', () => dialog.close())));
  signal.addEventListener('abort', close);
  await open_dialog(dialog);
}
