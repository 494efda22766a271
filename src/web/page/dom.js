// Elements, notices and dialogs. User data reaches the page only as text nodes, as the content security policy demands.
import { user_signal } from './api.js';
import { pieces } from './bytes.js';
import { ApiError, is_abort, PartialWrite, UnansweredWrite } from './errors.js';

/** @typedef {Node | string | number | false | null | undefined | ChildList} Child Null, undefined and false are skipped. */
/** @typedef {Array<Child>} ChildList */
/** @typedef {Record<string, string | number | boolean | null | undefined | ((event: any) => unknown)>} Properties */

const kNoticesMax = 3;
const kNoticeMs = 4000;
const kArmingMs = 600; // longer than the pause within a double click

/** @type {WeakMap<Node, Record<string, (event: Event) => unknown>>} by event type; redraw() replaces them */
const handlers = new WeakMap();

/** @param {Event} event */
function dispatch(event) {
  handlers.get(/** @type {Node} */ (event.currentTarget))?.[event.type]?.(event);
}

/**
 * @param {Node} element
 * @param {Record<string, (event: Event) => unknown>} by_type
 */
function set_handlers(element, by_type) {
  handlers.set(element, by_type);
  for (const type of Object.keys(by_type)) element.addEventListener(type, dispatch);
}

/**
 * @param {Child} child
 * @param {Node[]} nodes
 * @returns {Node[]} `nodes`, with those of `child` added
 */
function nodes_of(child, nodes = []) {
  if (Array.isArray(child)) {
    for (const each of child) nodes_of(each, nodes);
  } else if (child instanceof Node) {
    nodes.push(child);
  } else if (child !== false && child !== null && child !== undefined) {
    nodes.push(new Text(String(child)));
  }
  return nodes;
}

/**
 * Replaces the content of `parent`. Content that the user may be using is changed by redraw() instead.
 * @param {Element} parent
 * @param {ChildList} children
 */
export function fill(parent, ...children) {
  const fragment = new DocumentFragment();
  for (const node of nodes_of(children)) fragment.append(node);
  parent.replaceChildren(fragment);
}

/**
 * As in h('button', {class: 'x', onclick: handler}, 'text', child). Properties that are null, undefined or false are skipped.
 * @template {keyof HTMLElementTagNameMap} Name
 * @param {Name} name
 * @param {Properties | null} [properties]
 * @param {ChildList} children
 * @returns {HTMLElementTagNameMap[Name]}
 */
export function h(name, properties, ...children) {
  const element = document.createElement(name);
  /** @type {Record<string, (event: Event) => unknown>} */
  const by_type = {};
  for (const [key, value] of Object.entries(properties ?? {})) {
    if (typeof value === 'function') by_type[key.replace(/^on/, '')] = value;
    else if ((value ?? false) !== false) element.setAttribute(key, value === true ? '' : String(value));
  }
  set_handlers(element, by_type);
  for (const node of nodes_of(children)) element.append(node);
  return element;
}

// --- redrawing ---

/** @param {Node} node */
const key_of = (node) => (node instanceof Element ? node.getAttribute('data-key') : null);

/**
 * Whether the user, or an action that is running, decides about an attribute once the element is shown.
 * @param {string} attribute
 */
const is_state = (attribute) => ['open', 'aria-busy', 'disabled'].includes(attribute);

/**
 * Makes `shown` look and act like `wanted`, which has the same name.
 * @param {Node} shown
 * @param {Node} wanted
 */
function update(shown, wanted) {
  if (!(shown instanceof Element && wanted instanceof Element)) {
    if (shown.nodeValue !== wanted.nodeValue) shown.nodeValue = wanted.nodeValue;
    return;
  }
  for (const name of shown.getAttributeNames()) {
    if (!wanted.hasAttribute(name) && !is_state(name)) shown.removeAttribute(name);
  }
  for (const { name, value } of wanted.attributes) {
    if (shown.getAttribute(name) !== value && !is_state(name)) shown.setAttribute(name, value);
  }
  set_handlers(shown, handlers.get(wanted) ?? {});
  redraw(shown, [...wanted.childNodes]);
}

/**
 * Changes the content of `parent` to match `children`, and keeps the nodes that it has, with their focus, selection, scroll
 * position and typed text. A child with the attribute `data-key` continues the node with that key; give one to each row of a
 * list, so that a row never turns into another under the pointer. Other children continue the next node of their name.
 *
 * The new nodes are only a description, and most are never shown: a handler finds its element in `event.currentTarget`. An
 * element that the caller keeps and fills itself can be among `children`, but not inside one of them.
 * @param {Element} parent
 * @param {ChildList} children
 */
export function redraw(parent, ...children) {
  const wanted = nodes_of(children);
  const kept = new Set(wanted);
  /** @param {Node} node */
  const identity = (node) => `${node.nodeName} ${JSON.stringify(key_of(node))}`;
  /** @type {Map<string, Node[]>} the last first */
  const unused = new Map();
  for (const node of [...parent.childNodes].reverse()) {
    if (kept.has(node)) continue;
    if (!unused.has(identity(node))) unused.set(identity(node), []);
    unused.get(identity(node))?.push(node);
  }
  const result = wanted.map((node) => {
    const shown = node.parentNode === parent ? undefined : unused.get(identity(node))?.pop();
    if (shown) update(shown, node);
    return shown ?? node;
  });
  // Removing comes first: a node that is moved loses the focus, and now only those move whose order has changed.
  for (const node of [...unused.values()].flat()) parent.removeChild(node);
  let next = parent.firstChild;
  for (const node of result) {
    if (node === next) next = next.nextSibling;
    else parent.insertBefore(node, next);
  }
}

// --- common elements ---

/**
 * An element that has only a class.
 * @template {keyof HTMLElementTagNameMap} Name
 * @param {Name} name
 * @param {string | false} [kind]
 * @param {ChildList} children
 */
export const el = (name, kind, ...children) => h(name, { class: kind || null }, children);

/**
 * An element of index.html.
 * @param {string} id
 */
export const by_id = (id) => /** @type {HTMLElement} */ (document.getElementById(id));

/** @param {ChildList} text */
export const quiet = (...text) => el('p', 'quiet', text);

/** @param {ChildList} text */
export const warning = (...text) => h('p', { class: 'warning', role: 'alert' }, text);

/** @param {ChildList} all */
export const buttons = (...all) => el('div', 'buttons', all);

/**
 * The label is the button's key, so that a redraw never gives a focused button another meaning.
 * @param {string} label
 * @param {(event: Event) => unknown} run
 * @param {string | false} [kind]
 */
export const button = (label, run, kind) =>
  h('button', { type: 'button', class: kind, 'data-key': label, onclick: action(run) }, label);

/**
 * Keeps a new button that writes disabled for a moment, because a click or a key may already be on its way to its place.
 * @param {HTMLButtonElement} control
 */
export function armed(control) {
  control.disabled = true;
  setTimeout(() => (control.disabled = false), kArmingMs);
  return control;
}

/**
 * A row of a list with the class "facts".
 * @param {Child} name
 * @param {ChildList} value
 */
export const fact = (name, ...value) => el('div', '', el('dt', '', name), el('dd', '', value));

/**
 * @param {string} label
 * @param {Child} input
 */
export const labeled = (label, input) => el('label', 'field', el('span', '', label), input);

/**
 * @param {string} label
 * @param {string} name
 * @param {Properties} [more]
 */
export const field = (label, name, more) =>
  labeled(label, h('input', { name, autocomplete: 'off', spellcheck: 'false', ...more }));

/**
 * @param {string} label
 * @param {string} name
 * @param {string[][]} options pairs of a value and its text
 */
export const select = (label, name, options) =>
  labeled(label, h('select', { name }, options.map(([value, text]) => h('option', { value }, text))));

/**
 * @param {string[]} titles
 * @param {{key: string, cells: Child[]}[]} rows
 */
export function table(titles, rows) {
  return el('table', '', el('tr', '', titles.map((title) => el('th', '', title))), rows.map(({ key, cells }) =>
    h('tr', { 'data-key': key }, cells.map((cell, at) => h('td', { 'data-title': titles[at] }, cell)))));
}

/**
 * Bytes as one line, in which escapes and the place of a cut look different from the user's text.
 * @param {string} bytes
 * @param {number} [length_max]
 * @returns {HTMLElement | null} null for no bytes
 */
export function name_of(bytes, length_max) {
  if (bytes === '') return null;
  return h('bdi', { dir: 'ltr' }, pieces(bytes, length_max).map((piece, at) => (at % 2 ? el('span', 'escape', piece) : piece)));
}

// --- notices and dialogs ---

/**
 * Shows a notice. An error, work in progress, and a notice with an offer such as Undo, stays until it is removed.
 * @param {Child} text
 * @param {{kind?: 'done' | 'busy' | 'bad', offer?: {label: string, run: () => unknown}}} options
 * @returns {HTMLElement} the notice
 */
export function notify(text, { kind = 'done', offer } = {}) {
  const close = h('button', { class: 'plain', 'aria-label': 'Dismiss', onclick: () => notice.remove() }, '×');
  async function accept() {
    await offer?.run();
    notice.remove();
  }
  /** @type {HTMLElement} */
  const notice = h('div', { class: 'notice ' + kind, 'data-since': performance.now() },
    el('span', '', text), offer && armed(button(offer.label, accept, 'plain offer')), close);
  const all = by_id('notices');
  while (all.children.length >= kNoticesMax) all.children[0].remove();
  all.append(notice);
  if (kind === 'done' && !offer) setTimeout(() => notice.remove(), kNoticeMs);
  return notice;
}

/**
 * Shows an error, unless the user has left the page or the login form answers it.
 * @param {unknown} error
 * @param {string} [origin] names the action, whose next run removes the notice
 */
export function report(error, origin) {
  if (is_abort(error) || (error instanceof ApiError && error.kind === 'login')) return;
  const notice = notify(error instanceof Error ? error.message : String(error), { kind: 'bad' });
  if (origin) notice.dataset.origin = origin;
  if (error instanceof UnansweredWrite || error instanceof PartialWrite) return;
  notice.dataset.error = error instanceof ApiError ? error.kind : 'other';
}

const notices = () => /** @type {HTMLElement[]} */ ([...by_id('notices').children]);

/**
 * Removes a notice once there has been time to read it.
 * @param {HTMLElement} notice
 */
function withdraw(notice) {
  const left_ms = Number(notice.dataset.since) + kNoticeMs - performance.now();
  if (left_ms > 0) setTimeout(() => notice.remove(), left_ms);
  else notice.remove();
}

/**
 * Removes what report() has shown about a state that has ended.
 * @param {import('./errors.js').ErrorKind[]} kinds
 */
export function withdraw_errors(...kinds) {
  notices().filter((notice) => kinds.some((kind) => kind === notice.dataset.error)).forEach(withdraw);
}

/** Removes the errors of the page that the user has left, except those of writes that may have taken effect. */
export function withdraw_page_errors() {
  notices().filter((notice) => notice.dataset.error).forEach(withdraw);
}

/**
 * Wraps an event handler: it never runs twice at once for one element, and its errors are reported.
 * @param {(event: Event) => unknown} run
 * @returns {(event: Event) => Promise<void>}
 */
export function action(run) {
  return async (event) => {
    event.preventDefault();
    const submitter = event instanceof SubmitEvent ? event.submitter : null;
    const source = submitter ?? /** @type {Element} */ (event.currentTarget);
    if (source.hasAttribute('aria-busy')) return;
    source.setAttribute('aria-busy', 'true');
    // The steps of an editor are one action.
    const origin = `${location.hash} ${event instanceof SubmitEvent ? 'form' : source.textContent}`;
    notices().filter((notice) => notice.dataset.origin === origin).forEach((notice) => notice.remove());
    try {
      await run(event);
    } catch (error) {
      report(error, origin);
    }
    source.removeAttribute('aria-busy');
  };
}

/**
 * Opens a dialog once no login dialog is in the way. It throws if another user has logged in there.
 * @param {HTMLDialogElement} dialog
 */
export async function open_dialog(dialog) {
  const signal = user_signal();
  const login = document.querySelector('dialog.login[open]');
  if (login) await new Promise((resolve) => login.addEventListener('close', resolve));
  signal.throwIfAborted();
  document.body.append(dialog);
  dialog.showModal();
}

/**
 * A modal form. The focus begins in its first field, or else on Cancel.
 * @param {string} title
 * @param {Child} fields
 * @param {string} submit the label of its main button
 * @param {boolean} is_destructive
 * @returns {Promise<Record<string, any> | null>} its data, or null if it is canceled
 */
export async function ask(title, fields, submit, is_destructive = false) {
  /** @type {Record<string, any> | null} */
  let data = null;
  function onsubmit() {
    data = Object.fromEntries(new FormData(form));
  }
  const confirm = h('button', { class: is_destructive ? 'danger' : 'primary', disabled: true }, submit);
  const oninput = () => (confirm.disabled = false); // A user who types has seen the form.
  const choices = buttons(confirm, button('Cancel', () => dialog.close()));
  /** @type {HTMLFormElement} */
  const form = h('form', { method: 'dialog', onsubmit, oninput }, el('h2', '', title), fields, choices);
  /** @type {HTMLDialogElement} */
  const dialog = h('dialog', { 'aria-label': title }, form);
  await open_dialog(dialog);
  armed(confirm);
  await new Promise((resolve) => dialog.addEventListener('close', resolve));
  dialog.remove();
  return data;
}

/**
 * The open editor sets `changed`, so that leaving it asks first, and `is_sent`: whether a write of it has had no answer.
 * @type {{changed: () => boolean, is_sent: () => boolean}}
 */
export const draft = { changed: () => false, is_sent: () => false };

export async function may_discard() {
  if (!draft.changed()) return true;
  const doubt = draft.is_sent() && warning('Your Save was sent and not answered. It may still take effect.');
  return Boolean(await ask('Discard unsaved changes?', doubt, 'Discard', true));
}

/**
 * Saves data that the page holds as a file.
 * @param {string} name
 * @param {BlobPart[]} parts
 */
export function download(name, parts) {
  const url = URL.createObjectURL(new Blob(parts, { type: 'application/octet-stream' }));
  h('a', { href: url, download: name }).click();
  setTimeout(() => URL.revokeObjectURL(url), 60000);
}
