// Where the token is kept, and how a logout reaches the member and the other tabs.
// Each tab keeps its token in sessionStorage, which a duplicated tab inherits. localStorage holds only a mark of the last
// logout, and a token counts only if it was issued after that. This also reaches a tab that showed another site at the time.
import { send, session } from './api.js';
import { is_kind } from './errors.js';

const last_logout = () => localStorage.getItem('logout') ?? '';

// Kept in memory too: a page in the back/forward cache has its own token, but shares sessionStorage with the later pages.
let logout_before_token = sessionStorage.getItem('logout') ?? '';

/** @param {string | null} token */
export function set_token(token) {
  session.token = token;
  logout_before_token = last_logout();
  sessionStorage.setItem('logout', logout_before_token);
  if (token) sessionStorage.setItem('token', token);
  else sessionStorage.removeItem('token');
}

export function record_logout() {
  localStorage.setItem('logout', `${Date.now()} ${Math.random()}`);
}

export const has_logout_ended_token = () => session.token !== null && logout_before_token !== last_logout();

/** @param {() => void} run */
export function on_possible_logout(run) {
  window.addEventListener('storage', run);
  window.addEventListener('pageshow', run);
}

/**
 * Asks the members to refuse a token from now on.
 * @param {string} token
 * @returns {Promise<string>} what the user should know; empty if the token has ended everywhere
 */
export async function end_token(token) {
  const start = 'This browser has forgotten the login, but';
  try {
    const answer = await send('logout', { method: 'POST', headers: { Authorization: token }, keepalive: true });
    if (!answer.ended) return `${start} its token is a JWT, which stays valid until it expires.`;
    if (answer.still_valid_at.length === 0) return '';
    return `${start} its token may stay valid at ${answer.still_valid_at.join(', ')} until it expires.`;
  } catch (error) {
    // A refused token has ended already, perhaps through another tab.
    return is_kind(error, 'login') ? '' : `${start} the member did not confirm. The token may stay valid until it expires.`;
  }
}
