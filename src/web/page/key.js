// One key's page. It shows one version: the current one, the last one of a deleted key, or one that the user has opened, which
// stays until they leave it. All facts and buttons are about that version.
import { is_cut, show, to_array, to_text } from './bytes.js';
import { ask, button, buttons, download, el, fact, h, name_of, notify, quiet, redraw, warning } from './dom.js';
import { is_kind, UnansweredWrite } from './errors.js';
import { duration, lease_text, number, size } from './formats.js';
import { keep_fresh } from './fresh.js';
import { Editor } from './key_editor.js';
import { HistoryView, read_changes } from './key_history.js';
import { delete_key, is_unanswered, kMissing, read_version, seconds_left } from './key_store.js';
import { ValueView } from './key_value.js';
import { may } from './rights.js';
import { offer_undo } from './undo.js';

/** @typedef {import('./key_store.js').Pair} Pair */
/**
 * @typedef {object} State
 * @property {import('./key_history.js').Changes} history
 * @property {Pair} last the newest version with a value
 * @property {Pair} current the same, unless the key is deleted
 */

const kRefreshMs = 1000;

/**
 * The clipboard holds only text, so other bytes are copied as base64.
 * @param {string} value
 * @param {string | null} decoded the text of a Kubernetes object, if the page shows that
 */
async function copy(value, decoded) {
  const exact = decoded ?? (value.includes('\0') ? null : to_text(value));
  const text = exact ?? btoa(value);
  /** @param {ClipboardEvent} event */
  function supply(event) {
    event.clipboardData?.setData('text/plain', text);
    event.preventDefault();
  }
  if (navigator.clipboard) {
    await navigator.clipboard.writeText(text);
  } else {
    // Without TLS, browsers offer only the legacy API.
    document.addEventListener('copy', supply);
    const is_copied = document.execCommand('copy');
    document.removeEventListener('copy', supply);
    if (!is_copied) throw new Error('The browser refused to copy.');
  }
  notify(exact === null ? 'The value is binary and was copied as base64. Download saves the raw bytes.' : 'Copied.');
}

/**
 * Asks, deletes the key, and offers to undo that.
 * @param {string} key
 * @param {Pair} seen
 */
async function confirm_and_delete(key, seen) {
  const name = () => el('p', 'code', name_of(key));
  if (!(await ask('Delete this key?', name(), 'Delete', true))) return;
  let result = await delete_key(key, seen);
  if (result.outcome === 'changed') {
    if (!(await ask('The key has changed in the meantime', name(), 'Delete anyway', true))) return;
    result = await delete_key(key, null);
  }
  const deleted = { prefix: key, is_folder: false, count: 1 };
  if (result.outcome === 'deleted') offer_undo(`Deleted ${show(key)}.`, result.revision, deleted);
  else notify('The key was already deleted.');
}

class KeyPage {
  /**
   * @param {string} key
   * @param {AbortSignal} signal
   */
  constructor(key, signal) {
    this.key = key;
    this.signal = signal;
    /** @type {State | null} */
    this.state = null;
    /** @type {Error | null} why the last load failed */
    this.problem = null;
    /** @type {Pair | null} the version that the user has chosen */
    this.opened = null;
    this.openings = 0; // so that the last click wins
    /** @type {{lease: string, seconds: number} | null} */
    this.expiry = null;
    /** @type {Editor | null} */
    this.editor = null;
    this.value = new ValueView(key, signal);
    this.history = new HistoryView(key, (revision) => this.open(revision), signal);
    this.element = el('div', 'key');

    this.refresh = keep_fresh({
      load: () => this.load(),
      draw: (state) => this.set_state(state, null),
      fail: (error) => this.set_state(is_kind(error, 'denied') ? null : this.state, error),
      interval_ms: kRefreshMs,
      signal,
    });
    // The leader answers this, so it must not hold up the rest.
    this.refresh_expiry = keep_fresh({
      load: () => this.load_expiry(),
      draw: (expiry) => this.set_expiry(expiry),
      fail: () => this.set_expiry(null),
      interval_ms: kRefreshMs,
      signal,
    });
    window.addEventListener('rights-changed', () => this.draw(), { signal });
    this.draw();
  }

  // --- loading ---

  /**
   * Transfers the value only if it has changed, or after a failure: the member may have come back with other data.
   * @returns {Promise<State>}
   */
  async load() {
    const history = await read_changes(this.key, '0', this.signal);
    const put = history.changes.find((change) => !change.deleted);
    const mod = Number(put?.revision ?? 0);
    let last = this.state && !this.problem ? this.state.last : kMissing;
    if (last.mod !== mod) last = put ? await read_version(this.key, mod, history.compact_revision, this.signal) : kMissing;
    return { history, last, current: put === history.changes[0] ? last : kMissing };
  }

  async load_expiry() {
    const { lease } = this.shown();
    return lease ? { lease, seconds: await seconds_left(lease, this.signal) } : null;
  }

  /**
   * @param {State | null} state
   * @param {Error | null} problem
   */
  set_state(state, problem) {
    this.state = state;
    this.problem = problem;
    if (state) this.editor?.observe(state.current);
    this.draw();
  }

  /** @param {{lease: string, seconds: number} | null} expiry */
  set_expiry(expiry) {
    this.expiry = expiry;
    this.draw();
  }

  shown() {
    return this.opened ?? this.state?.last ?? kMissing;
  }

  // --- actions ---

  /** @param {number} revision */
  async open(revision) {
    const opening = ++this.openings;
    const pair = await read_version(this.key, revision, this.state?.history.compact_revision ?? 0, this.signal);
    if (opening !== this.openings) return;
    this.opened = pair;
    this.draw();
    this.element.querySelector('.title')?.scrollIntoView({ block: 'nearest' });
    await this.refresh_expiry();
  }

  show_current() {
    ++this.openings;
    this.opened = null;
    this.history.show_newest();
    this.draw();
  }

  /**
   * @param {Pair} current
   * @param {Pair} source the version to start from
   */
  async edit(current, source) {
    /** @param {boolean} is_saved */
    const close = async (is_saved) => {
      // The page must not show the old value once it has said "Saved".
      if (is_saved) await this.refresh();
      this.editor = null;
      if (is_saved) this.show_current();
      else this.draw();
    };
    this.editor = new Editor(this.key, current, source, close, this.signal);
    this.editor.is_revealed = this.value.is_revealed;
    this.draw();
    await this.editor.start();
  }

  /** @param {Pair} current */
  async remove(current) {
    try {
      await confirm_and_delete(this.key, current);
    } catch (error) {
      throw is_unanswered(error) ? new UnansweredWrite(error, 'The key may still be deleted.') : error;
    }
    await this.refresh();
    this.show_current();
  }

  // --- drawing ---

  draw() {
    const { state, editor } = this;
    if (editor || !state) {
      const placeholder = this.problem ? warning(this.problem.message) : quiet('Loading…');
      redraw(this.element, this.title([]), editor?.element ?? placeholder);
      return;
    }
    const shown = this.shown();
    redraw(this.element,
      this.title(this.actions(state.current, shown)),
      this.position(state, shown),
      shown.mod > 0 && [this.facts(shown), this.value.show(shown)],
      this.history.show(state.history, this.opened?.mod ?? 0));
  }

  /** @param {import('./dom.js').ChildList} actions */
  title(actions) {
    const { key } = this;
    return [
      el('div', 'title', el('h1', 'code', name_of(key)), buttons(actions)),
      is_cut(key) &&
        el('details', 'whole', el('summary', '', `Whole key, ${size(key.length)}`), el('pre', 'code', show(key, Infinity))),
    ];
  }

  /**
   * @param {Pair} current
   * @param {Pair} shown
   */
  actions(current, shown) {
    const is_current = shown.mod === current.mod;
    const file_name = (show(this.key).split('/').pop() || 'value') + (is_current ? '' : `.revision-${shown.mod}`);
    const writing = [
      !is_current && button('Restore', () => this.edit(current, shown), 'primary'),
      current.mod === 0 && button('Create', () => this.edit(current, current)),
      is_current && current.mod > 0 && [
        button('Edit', () => this.edit(current, current), 'primary'),
        button('Delete', () => this.remove(current), 'danger'),
      ],
    ];
    const reading = [
      button('Copy', () => copy(shown.value, this.value.decoded())),
      button('Download', () => download(file_name, [to_array(shown.value)])),
    ];
    return [may('WRITE', this.key) && writing, shown.mod > 0 && reading];
  }

  /**
   * Says so if the version that is shown is not the current one.
   * @param {State} state
   * @param {Pair} shown
   */
  position({ current, history }, shown) {
    if (shown.mod === 0) return el('p', '', 'This key does not exist.');
    if (shown.mod === current.mod) return null;
    const which = `This is the value of revision ${number(shown.mod)}. `;
    // It is no alert, which a screen reader would repeat at every write.
    if (current.mod > 0) {
      const leave = button('Show the current value', () => this.show_current(), 'plain');
      return el('p', 'warning', which, leave, ` (revision ${number(current.mod)})`);
    }
    const deletion = history.changes[0];
    return el('p', 'warning', which, 'The key was deleted', deletion && ` at revision ${number(deletion.revision)}`, '.');
  }

  /** @param {Pair} pair */
  facts(pair) {
    const seconds = this.expiry?.lease === pair.lease ? this.expiry.seconds : null;
    const id = lease_text(pair.lease);
    return el('dl', 'facts',
      fact('Revision', number(pair.mod)),
      fact('Created', number(pair.created)),
      fact('Version', number(pair.version)),
      fact('Size', size(pair.value.length)),
      pair.lease !== '' && fact('Lease', h('a', { class: 'code', href: `#/leases/${id}` }, id),
        seconds !== null && (seconds < 0 ? ', has ended' : `, expires in ${duration(seconds)}`)));
  }
}

/**
 * @param {string} key
 * @param {AbortSignal} signal
 */
export const show_key = (key, signal) => new KeyPage(key, signal).element;
