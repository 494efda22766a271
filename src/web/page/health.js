// The server's health report, and what else several pages take from the members' states.
import { session } from './api.js';
import { el, h, quiet } from './dom.js';
import { is_kind } from './errors.js';
import { count } from './formats.js';
import { member_advice } from './members.js';

/** @typedef {import('./api.js').Message} Message */

/** @param {Message} finding */
const finding_row = ({ check, severity, where, what, advice, console_advice }) =>
  h('li', { class: 'finding ' + severity, 'data-key': `${check} ${where}` },
    el('span', 'tag', severity),
    el('div', '', el('b', '', where), ': ', what, el('div', 'about', (session.root && console_advice) || advice)));

/** @param {Message} report */
export function show_health({ findings = [], notes = [], summary }) {
  const severity = findings[0]?.severity ?? 'healthy';
  const title = findings.length > 0 ? count(findings.length, 'problem') : 'Healthy';
  return el('section', 'card health ' + severity,
    el('h1', '', title), quiet(summary + '.'), el('ul', 'bare', [...findings, ...notes].map(finding_row)));
}

/**
 * In place of a report that could not be renewed.
 * @param {Error} error
 */
export const show_unknown_health = (error) =>
  el('section', 'card health unknown', el('h1', '', is_kind(error, 'starting') ? 'Not serving' : 'Health unknown'),
    el('p', '', error.message, member_advice(error)));

/**
 * The state of the member that says that it leads, or else of one that another member follows.
 * @param {Message[]} states
 */
export function leader_of(states) {
  return states.find((state) => state.member.ID === state.status?.leader) ??
    states.find((state) => states.some((other) => other.status?.leader === state.member.ID));
}
