// Shared by all parts of the console: elements, byte strings, API calls and the user's permissions.
// Bytes are strings with one character per byte, as atob() returns them, so they compare like keys.
// User data reaches the page only as text nodes; the content security policy forbids anything else.

// --- elements ---

const present = (children) => children.flat(9).filter((child) => (child ?? false) !== false);

// h('button', {class: 'x', onclick: f}, 'text', child...). Null and false children are skipped.
export function h(name, properties, ...children) {
  const element = document.createElement(name);
  for (const [key, value] of Object.entries(properties || {})) {
    if ((value ?? false) === false) continue;
    if (key.startsWith('on')) element.addEventListener(key.slice(2), value);
    else element.setAttribute(key, value === true ? '' : value);
  }
  element.append(...present(children));
  return element;
}

// An element that has only a class.
export const el = (name, kind, ...children) => h(name, { class: kind || null }, children);
export const fill = (element, ...children) => element.replaceChildren(...present(children));
export const quiet = (...text) => el('p', 'quiet', text);
export const warning = (...text) => h('p', { class: 'warning', role: 'alert' }, text);
export const buttons = (...all) => el('div', 'buttons', all);
export const button = (label, run, kind) => h('button', { type: 'button', class: kind, onclick: action(run) }, label);
export const fact = (name, ...value) => el('div', '', el('dt', '', name), el('dd', '', value));
export const labeled = (label, input) => el('label', 'field', el('span', '', label), input);
export const field = (label, name, more) =>
  labeled(label, h('input', { name, autocomplete: 'off', spellcheck: 'false', ...more }));
// `options`: [[value, text]...]
export const select = (label, name, options) =>
  labeled(label, h('select', { name }, options.map(([value, text]) => h('option', { value }, text))));

// A placeholder that `show(module)` replaces once the module has loaded.
export function lazy(module, show) {
  const stub = el('div', 'page');
  module.then((loaded) => stub.isConnected && stub.replaceWith(...[show(loaded)].flat()), () => report(unreachable()));
  return stub;
}

// Errors stay until they are dismissed.
export function notify(text, kind = 'done') {
  const close = h('button', { class: 'plain', 'aria-label': 'Dismiss', onclick: () => box.remove() }, '×');
  const box = el('div', 'notice ' + kind, el('span', '', text), close);
  const all = document.getElementById('notices');
  while (all.children.length > 2) all.firstChild.remove();
  all.append(box);
  if (kind === 'done') setTimeout(() => box.remove(), 4000);
}

export function report(error) {
  if (error.name !== 'AbortError' && !error.reported) notify(error.message, 'bad');
}

// Wraps an event handler: it never runs twice at once, and its errors are reported.
export function action(run) {
  let busy = false;
  return async (event) => {
    event?.preventDefault();
    if (busy) return;
    busy = true;
    const source = event?.submitter || event?.target;
    source?.setAttribute('aria-busy', 'true');
    try {
      await run(event);
    } catch (error) {
      report(error);
    }
    busy = false;
    source?.removeAttribute('aria-busy');
  };
}

// A modal form. Resolves with its data, or with null if it is canceled.
export function ask(title, fields, submit, danger = false) {
  return new Promise((resolve) => {
    let data = null;
    const form = h('form', { method: 'dialog', onsubmit: () => (data = Object.fromEntries(new FormData(form))) },
      el('h2', '', title), fields,
      buttons(el('button', danger ? 'danger' : 'primary', submit), button('Cancel', () => dialog.close())));
    const dialog = h('dialog', { 'aria-label': title, onclose: () => (dialog.remove(), resolve(data)) }, form);
    document.body.append(dialog);
    dialog.showModal();
  });
}

// The open editor sets `changed`, so that leaving it asks first.
export const draft = { changed: () => false };
export const may_discard = async () => !draft.changed() || Boolean(await ask('Discard unsaved changes?', [], 'Discard', true));

export function download(name, parts) {
  const url = URL.createObjectURL(new Blob(parts, { type: 'application/octet-stream' }));
  h('a', { href: url, download: name }).click();
  setTimeout(() => URL.revokeObjectURL(url), 60000);
}

// Runs `step` now and then periodically while the page is visible.
export async function repeat(step, interval, signal, on_error) {
  while (!signal.aborted) {
    if (!document.hidden) await step().catch((error) => signal.aborted || on_error(error));
    await new Promise((wake) => setTimeout(wake, document.hidden ? 500 : interval));
  }
}

// --- bytes ---

export function from_text(text) {
  const array = new TextEncoder().encode(text);
  let out = '';
  for (let i = 0; i < array.length; i += 8192) out += String.fromCharCode(...array.subarray(i, i + 8192));
  return out;
}
export function to_array(bytes) {
  const array = new Uint8Array(bytes.length);
  for (let i = 0; i < bytes.length; ++i) array[i] = bytes.charCodeAt(i);
  return array;
}
const decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });
// Null if the bytes are not UTF-8.
export function to_text(bytes) {
  try {
    return decoder.decode(to_array(bytes));
  } catch {
    return null;
  }
}
export const bytes_of = (text) => atob(text || '');
// The console's address of a key or folder.
export const href = (view, bytes) => `#/${view}/` + btoa(bytes).replaceAll('+', '-').replaceAll('/', '_').replaceAll('=', '');
export const from_address = (text) => atob(text.replaceAll('-', '+').replaceAll('_', '/'));

export const hex2 = (c) => c.charCodeAt(0).toString(16).padStart(2, '0');
const kShownMax = 100, kTailLength = 24;
// Control characters, direction marks, whatever has no glyph, and all spaces except a single one between two words.
const kInvisible = /((?:(?! )[\p{C}\p{Z}\p{DI}\u2800]|(?<![^\s/]) | (?![^\s/]))+)/u;
const kNotAscii = /((?:[^ -~]|(?<![^ /]) | (?![^ /]))+)/;

function escape(character) {
  const code = character.codePointAt(0), hex = code.toString(16);
  return code <= 0xff ? '\\x' + hex2(character) : code <= 0xffff ? '\\u' + hex.padStart(4, '0') : `\\u{${hex}}`;
}

// Plain text alternates with notes: escapes, and the place where a long name is cut. Keys often differ only at their end.
function pieces(bytes, length_max) {
  const decoded = to_text(bytes), text = decoded ?? bytes;
  const split = (part) => part.split(decoded === null ? kNotAscii : kInvisible)
    .map((piece, at) => (at % 2 ? [...piece].map(escape).join('') : piece));
  if (text.length <= length_max) return split(text);
  const head = text.slice(0, length_max - kTailLength).replace(/[\ud800-\udbff]$/, '');
  return [...split(head), '…', ...split(text.slice(-kTailLength).replace(/^[\udc00-\udfff]/, ''))];
}

// Bytes as one line of text, in which everything is visible.
export const show = (bytes, length_max = kShownMax) => pieces(bytes, length_max).join('');
// The same as an element, in which the notes look different from the user's text; null for no bytes.
export const name_of = (bytes, length_max = kShownMax) => (bytes === '' ? null :
  h('bdi', { dir: 'ltr' }, pieces(bytes, length_max).map((piece, at) => (at % 2 ? el('span', 'escape', piece) : piece))));
export const is_cut = (bytes) => (to_text(bytes) ?? bytes).length > kShownMax;
// The range end of a prefix; "\0" is the end of all keys.
export function end_of(prefix) {
  const stem = prefix.replace(/\xff+$/, '');
  return stem === '' ? '\0' : stem.slice(0, -1) + String.fromCharCode(stem.charCodeAt(stem.length - 1) + 1);
}
export const range_of = (prefix) => ({ key: btoa(prefix || '\0'), range_end: btoa(end_of(prefix)) });
export const folder_of = (key) => key.slice(0, key.lastIndexOf('/', key.length - 2) + 1);
// A Kubernetes Secret, by its key or, under any prefix, by its protobuf or JSON value.
export const is_secret = (key, value) =>
  /(^|\/)(registry|kubernetes\.io)\/secrets\//.test(key) || /^k8s\0[^]{0,16}\x12\x06Secret|"kind"\s*:\s*"Secret"/.test(value);

export const number = (value) => Number(value || 0).toLocaleString('en');
export const count = (value, noun) => `${number(value)} ${noun}${Number(value) === 1 ? '' : 's'}`;
export function size(bytes) {
  let value = Number(bytes || 0);
  for (const unit of ['B', 'kB', 'MB', 'GB', 'TB']) {
    if (value < 1000 || unit === 'TB') return value.toFixed(value < 10 && unit !== 'B' ? 1 : 0) + '\u00a0' + unit;
    value /= 1000;
  }
}
export const id_text = (decimal) => BigInt(decimal || 0).toString(16);
export const time_text = (ms) => new Date(Number(ms)).toLocaleString('sv'); // as in 2030-01-31 23:59:59
export function duration(seconds) {
  const parts = [];
  for (const [name, unit] of Object.entries({ d: 86400, h: 3600, min: 60, s: 1 })) {
    if (seconds >= unit) parts.push(`${Math.floor(seconds / unit)} ${name}`);
    seconds %= unit;
  }
  return parts.slice(0, 2).join(' ') || '0 s';
}

// --- calls ---

export const session = { token: sessionStorage.getItem('token'), user: '', auth: false, root: true, rights: [] };

const unreachable = () => new Error('The member does not answer.');

function api_error(answer, status) {
  const error = new Error(answer.message || `The member answered with HTTP status ${status}.`);
  error.status = status;
  error.reported = /^etcdserver: (user name is empty|invalid auth token)$/.test(answer.message);
  if (error.reported) window.dispatchEvent(new Event('login-required'));
  return error;
}

// Without a token, the member takes the user from the browser's certificate.
function send(path, options, headers = {}) {
  headers['X-Etcd-Console'] = '1';
  if (session.token) headers.Authorization = session.token;
  return fetch(path, { ...options, headers }).catch((error) => {
    throw error.name === 'AbortError' ? error : unreachable();
  });
}

function post(path, body, signal, needs_leader) {
  const headers = { 'Content-Type': 'application/json' };
  if (needs_leader) headers['Grpc-Metadata-Hasleader'] = 'true';
  return send('v3/' + path, { method: 'POST', body: JSON.stringify(body), signal }, headers);
}

// One of the console's own routes, whose errors are plain text.
export async function get(path, signal) {
  const response = await send(path, { signal });
  if (!response.ok) throw api_error({ message: (await response.text()).trim() }, response.status);
  return response.json();
}

// One call of the JSON API. Without a leader it fails at once instead of timing out, unless the member can answer alone.
export async function call(path, body = {}, signal) {
  const is_local = body.serializable || /^browse\/(members|traffic)/.test(path);
  const response = await post(path, body, signal, !is_local);
  const answer = await response.json().catch(() => null);
  if (!response.ok || !answer) throw api_error(answer || {}, response.status);
  return answer;
}

// A linearizable read if possible, otherwise a read of this member's copy under a warning.
export async function read(path, body, signal) {
  const banner = document.getElementById('stale');
  try {
    const answer = await call(path, body, signal);
    banner.hidden = true;
    return answer;
  } catch (error) {
    if (!/no leader|leader changed|timed out|learner/.test(error.message)) throw error;
    fill(banner, `This member's local copy is shown and may be out of date (${error.message}).`);
    banner.hidden = false;
    return call(path, { ...body, serializable: true }, signal);
  }
}

// The responses of a stream, until `signal` or the member ends it.
export async function* stream(path, body, signal) {
  const response = await post(path, body, signal);
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
  for (let rest = '', done = false; !done;) {
    const chunk = await reader.read();
    done = chunk.done;
    const lines = (rest + (chunk.value ?? '\n')).split('\n');
    rest = lines.pop();
    for (const line of lines.filter(Boolean)) {
      const answer = JSON.parse(line);
      if (!answer.result) throw api_error(answer.error || answer, response.status);
      yield answer.result;
    }
  }
}

// Yields lists of events from revision `next` on (0: now). A hidden page closes its connection and resumes later, because a
// browser has only six connections for all pages of a member.
export async function* watch(range, signal, next = 0) {
  while (!signal.aborted) {
    const pause = new AbortController();
    const check = () => (document.hidden || signal.aborted) && pause.abort();
    while (document.hidden) await new Promise((seen) => document.addEventListener('visibilitychange', seen, { once: true }));
    document.addEventListener('visibilitychange', check, { signal: pause.signal });
    signal.addEventListener('abort', check, { signal: pause.signal });
    try {
      const create_request = { ...range, start_revision: String(next) };
      for await (const answer of stream('watch', { create_request }, pause.signal)) {
        const message = (answer.cancel_reason || 'history was compacted').replace(/^.* desc = /, '');
        if (answer.canceled) throw api_error({ message });
        next ||= Number(answer.header.revision) + 1;
        if (!answer.events) continue;
        next = Number(answer.events.at(-1).kv.mod_revision) + 1;
        yield answer.events;
      }
      throw new Error('The member ended the watch.');
    } catch (error) {
      if (!pause.signal.aborted) throw error;
    } finally {
      pause.abort();
    }
  }
}

// --- permissions: they only decide which buttons are offered; the member enforces them ---

const granted = (right) => session.rights.filter((grant) => grant.type === 'READWRITE' || grant.type === right);

// Whether the user has `right` on all of [key, end); an empty `end` means the key alone.
export const may = (right, key, end = '') => session.root || granted(right).some((grant) => {
  if (grant.end === '') return end === '' && key === grant.key;
  return key >= grant.key && (grant.end === '\0' || (end === '' ? key < grant.end : end !== '\0' && end <= grant.end));
});

// Whether the user has `right` on any key in [key, end).
export const may_some = (right, key, end) => session.root || granted(right).some((grant) =>
  (end === '\0' || grant.key < end) && (grant.end === '' ? grant.key >= key : grant.end === '\0' || grant.end > key));

export async function load_rights() {
  const state = await call('browse/members', { caller_only: true });
  Object.assign(session, { user: state.user || '', auth: Boolean(state.auth_enabled), root: Boolean(state.is_root),
    rights: [], has_no_role: false });
  if (session.root) return;
  // Roles cannot be read without a quorum; the console is read-only then.
  const { roles = [], error } = await call('auth/user/get', { name: session.user }).catch((reason) => ({ error: reason }));
  session.has_no_role = error ? /user name not found|permission denied/.test(error.message) : roles.length === 0;
  for (const role of roles) {
    for (const grant of (await call('auth/role/get', { role })).perm || []) {
      session.rights.push({ role, type: grant.permType || 'READ', key: bytes_of(grant.key), end: bytes_of(grant.range_end) });
    }
  }
}
