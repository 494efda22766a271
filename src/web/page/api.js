// Calls to the member that serves the page. Each has a time limit, and fails with an ApiError.
import { ApiError, error_for, is_kind, lacks_quorum, starting_error } from './errors.js';

/** @typedef {Record<string, any>} Message A request or response of the JSON API. */
/** @typedef {{role: string, type: string, key: string, end: string}} Grant */

// A member gives up on a request after 7 s by default, and its own error says more than ours.
const kTimeoutMs = 10000;
const kRetryMs = 1000;

export const session = {
  /** @type {string | null} */
  token: sessionStorage.getItem('token'),
  user: '',
  auth: false,
  root: true,
  has_no_role: false,
  /** @type {Grant[]} */
  rights: [],
};

/** @type {{problem: ApiError | null}} why the last read() had to use this member's own copy */
export const last_read = { problem: null };

let user_calls = new AbortController();

/** Aborts when the user leaves, so that nothing that they began reaches the login form or the next user. */
export const user_signal = () => user_calls.signal;

export function end_calls() {
  user_calls.abort();
  user_calls = new AbortController();
}

/**
 * Resolves after `ms`, or as soon as `signal` aborts.
 * @param {number} ms
 * @param {AbortSignal} [signal]
 * @returns {Promise<void>}
 */
export function sleep(ms, signal) {
  return new Promise((resolve) => {
    const timer = setTimeout(wake, signal?.aborted ? 0 : ms);
    signal?.addEventListener('abort', wake);
    function wake() {
      clearTimeout(timer);
      signal?.removeEventListener('abort', wake);
      resolve();
    }
  });
}

/**
 * Runs a step that uses the network, and turns its failures into ApiErrors.
 * @template Result
 * @param {(signal: AbortSignal) => Promise<Result>} step
 * @param {AbortSignal | undefined} signal ends the step, and a response's body that it has returned
 * @param {number} timeout_ms
 * @returns {Promise<Result>}
 */
async function within(step, signal, timeout_ms) {
  const limit = new AbortController();
  const timer = setTimeout(() => limit.abort(), timeout_ms);
  const wanted = signal ? [signal, user_signal()] : [user_signal()];
  try {
    // @ts-ignore TypeScript 4.8 does not know AbortSignal.any.
    return await step(AbortSignal.any([...wanted, limit.signal]));
  } catch (error) {
    if (error instanceof ApiError) throw error;
    for (const each of wanted) each.throwIfAborted();
    throw new ApiError(limit.signal.aborted ? 'timeout' : 'unreachable');
  } finally {
    clearTimeout(timer);
  }
}

/**
 * @param {string | undefined} text
 * @param {number} [status]
 */
function refusal(text, status) {
  const error = error_for(text, status);
  if (error.kind === 'login') window.dispatchEvent(new Event('login-required'));
  return error;
}

/**
 * The gateway's errors are JSON, and those of the console's own routes may be plain text.
 * @param {Response} response
 * @returns {Promise<string | undefined>}
 */
async function error_text(response) {
  const type = response.headers.get('Content-Type') ?? '';
  if (type.startsWith('text/plain')) return (await response.text()).trim();
  const answer = await response.json().catch(() => null);
  return answer?.error?.message ?? answer?.message;
}

/**
 * A request to a path below /ui/, as the user. Without a token, the member takes the user from the browser's certificate.
 * It has no time limit of its own.
 * @param {string} path
 * @param {RequestInit} options
 * @returns {Promise<Response>} a successful one
 */
async function request(path, options) {
  const headers = new Headers(options.headers);
  headers.set('X-Etcd-Console', '1');
  if (session.token) headers.set('Authorization', session.token);
  const response = await fetch(path, { ...options, headers });
  if (response.ok) return response;
  const text = await error_text(response);
  throw text && response.status === 503 && response.headers.has('Retry-After') ? starting_error(text)
    : refusal(text, response.status);
}

/**
 * A request to a path below /ui/ whose answer is one JSON document.
 * @param {string} path
 * @param {RequestInit} options
 * @param {number} timeout_ms
 * @returns {Promise<Message>}
 */
export function send(path, options, timeout_ms = kTimeoutMs) {
  return within(async (signal) => (await request(path, { ...options, signal })).json(), options.signal ?? undefined, timeout_ms);
}

/**
 * @param {string} path
 * @param {AbortSignal} [signal]
 */
export const get = (path, signal) => send(path, { signal });

/**
 * One call of the JSON API. Without a leader it fails at once instead of timing out, unless the member can answer alone.
 * @param {string} path below /v3/
 * @param {Message} body
 * @param {AbortSignal} [signal]
 * @param {number} [timeout_ms] for work that grows with the data, such as a compaction
 */
export function call(path, body = {}, signal = undefined, timeout_ms = undefined) {
  const headers = new Headers({ 'Content-Type': 'application/json' });
  const is_local = body.serializable || /^browse\/(members|traffic)/.test(path);
  if (!is_local) headers.set('Grpc-Metadata-Hasleader', 'true');
  return send('v3/' + path, { method: 'POST', headers, body: JSON.stringify(body), signal }, timeout_ms);
}

/**
 * A linearizable read if possible, otherwise a read of this member's copy, of which the frame then warns.
 * @param {string} path
 * @param {Message} body
 * @param {AbortSignal} [signal]
 */
export async function read(path, body, signal) {
  try {
    const answer = await call(path, body, signal);
    last_read.problem = null;
    return answer;
  } catch (error) {
    if (!lacks_quorum(error)) throw error;
    const answer = await call(path, { ...body, serializable: true }, signal);
    last_read.problem = new ApiError(is_kind(error, 'learner') ? 'learner' : 'no_quorum');
    return answer;
  }
}

/**
 * The JSON lines of a response, until `options.signal` or the member ends it. Only its start has a time limit.
 * @param {string} path below /ui/
 * @param {RequestInit} options
 * @returns {AsyncGenerator<Message>}
 */
export async function* json_lines(path, options) {
  const signal = options.signal ?? undefined;
  const response = await within((limited) => request(path, { ...options, signal: limited }), signal, kTimeoutMs);
  const reader = /** @type {ReadableStream} */ (response.body).pipeThrough(new TextDecoderStream()).getReader();
  let unfinished = '';
  try {
    for (;;) {
      const chunk = await reader.read().catch(() => {
        signal?.throwIfAborted();
        throw new ApiError('unreachable');
      });
      const lines = (chunk.done ? '\n' : chunk.value).split('\n');
      lines[0] = unfinished + lines[0];
      unfinished = lines.pop() ?? '';
      for (const line of lines.filter(Boolean)) yield JSON.parse(line);
      if (chunk.done) return;
    }
  } finally {
    reader.cancel().catch(() => {}); // It rejects if the response has failed already.
  }
}

/**
 * The responses of a streaming call of the JSON API.
 * @param {string} path below /v3/
 * @param {Message} body
 * @param {AbortSignal} [signal]
 * @returns {AsyncGenerator<Message>}
 */
export async function* stream(path, body, signal) {
  const headers = { 'Content-Type': 'application/json' };
  for await (const line of json_lines('v3/' + path, { method: 'POST', headers, body: JSON.stringify(body), signal })) {
    if (!line.result) throw refusal((line.error ?? line).message);
    yield line.result;
  }
}

/**
 * Resolves when the page is visible, or `signal` aborts.
 * @param {AbortSignal} signal
 */
export async function visible(signal) {
  while (document.hidden && !signal.aborted) await sleep(250, signal);
}

/**
 * Follows a range until `signal` aborts, and resumes without a gap after a lost connection. A hidden page closes its
 * connection and resumes later, because a browser has only six connections for all pages of a member.
 * It yields no events and no problem whenever it has connected or made progress, and a problem whenever it will try again.
 * It throws if it cannot go on, as after a compaction of events that it has not seen, or a restore of older data.
 * @param {Message} range
 * @param {AbortSignal} signal
 * @param {number} next the first revision; 0: the next one
 * @returns {AsyncGenerator<{events: Message[], problem?: ApiError}>}
 */
export async function* watch(range, signal, next = 0) {
  for (await visible(signal); !signal.aborted; await visible(signal)) {
    const pause = new AbortController();
    document.addEventListener('visibilitychange', () => pause.abort(), { signal: pause.signal });
    signal.addEventListener('abort', () => pause.abort(), { signal: pause.signal });
    try {
      // Progress notifications keep the position of a quiet range ahead of compactions.
      const create_request = { ...range, start_revision: String(next), progress_notify: true };
      for await (const answer of stream('watch', { create_request }, pause.signal)) {
        if (answer.compact_revision) throw new ApiError('compacted');
        if (answer.canceled) throw refusal(answer.cancel_reason?.replace(/^.* desc = /, ''));
        if (answer.created && Number(answer.header.revision) < next - 1) {
          // The member lags, or was restored from a backup. Only in the second case does this linearizable read fail.
          await call('kv/range', { key: range.key, revision: next - 1, count_only: true }, pause.signal);
        }
        const events = answer.events ?? [];
        if (events.length > 0) next = Number(events.at(-1).kv.mod_revision) + 1;
        else if (next === 0 || !answer.created) next = Math.max(next, Number(answer.header.revision) + 1);
        yield { events };
      }
      throw new ApiError('unreachable');
    } catch (error) {
      if (pause.signal.aborted) continue;
      if (!is_kind(error, 'unreachable', 'timeout', 'starting', 'no_quorum', 'learner')) throw error;
      yield { events: [], problem: /** @type {ApiError} */ (error) };
      await sleep(kRetryMs, signal);
    } finally {
      pause.abort();
    }
  }
}
