// What the page last heard of the members, so that it can name its own, and lead to the others, while that one fails.
import { el, h, withdraw_errors } from './dom.js';
import { is_kind } from './errors.js';
import { id_text } from './formats.js';

/** @typedef {import('./api.js').Message} Message */

/** @type {{own: Message | null, others: Message[]}} */
const known = { own: null, others: [] };
let has_failed = false; // since the member last had a leader

/** @param {Message} member */
export const member_name = (member) => String(member.name || id_text(member.ID));

/** @type {(a: Message, b: Message) => number} */
export const by_name = (a, b) => member_name(a).localeCompare(member_name(b), 'en', { numeric: true });

/** @param {Message} member */
export function console_of(member) {
  const url = member.clientURLs?.find((/** @type {string} */ one) => /^https?:\/\//.test(one));
  return url && url + '/ui/';
}

export const is_at_learner = () => Boolean(known.own?.isLearner);

/**
 * Keeps the members of an answer of browse/members, and ends the notices whose cause it no longer shows.
 * @param {Message} answer
 */
export function observe_members({ members = [], header, has_leader, has_space }) {
  const all = /** @type {Message[]} */ (members).map((state) => state.member);
  known.own = all.find((member) => member.ID === header.member_id) ?? null;
  known.others = all.filter((member) => member !== known.own);
  // One call can time out on a sound member. Its notice stays, or the user might take the call for done.
  if (has_leader && has_failed) withdraw_errors('unreachable', 'timeout');
  if (has_leader) withdraw_errors('no_quorum', 'starting');
  if (known.own && !is_at_learner()) withdraw_errors('learner');
  if (has_space) withdraw_errors('no_space');
  has_failed = !has_leader;
}

export function observe_failure() {
  has_failed = true;
}

export function forget_members() {
  known.own = null;
  known.others = [];
}

/**
 * What to do if `error` is a fault of the member that serves the page; otherwise null.
 * @param {unknown} error
 */
export function member_advice(error) {
  const is_silent = is_kind(error, 'unreachable', 'timeout');
  if (!is_silent && !is_kind(error, 'starting', 'learner')) return null;
  const voters = known.others.filter((member) => console_of(member) && !member.isLearner);
  const links = voters.sort(by_name)
    .map((member, at) => [at > 0 && ', ', h('a', { href: console_of(member) }, el('bdi', '', member_name(member)))]);
  const own = known.own ? [el('bdi', '', member_name(known.own)), ` at ${location.host}`] : location.host;
  return el('span', 'advice',
    is_silent && [' This page is served by ', own, ": check that member's process, log and machine, and your connection to it."],
    links.length > 0 && [' Open the console of ', links, '.']);
}
