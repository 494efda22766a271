// Edits or restores a value in two steps: write the text, then review the difference and the lease, and save. A save succeeds
// only if the key has not changed since it was read; otherwise the user sees the new difference and decides.
import { from_array, is_secret } from './bytes.js';
import {
  action, armed, button, buttons, draft, el, field, fill, h, may_discard, notify, quiet, redraw, select, warning,
} from './dom.js';
import { ApiError, is_kind } from './errors.js';
import { lease_text } from './formats.js';
import { seconds_left, Writer } from './key_store.js';
import { difference, reveal_button } from './key_value.js';
import { editable, indent_json, json_error } from './values.js';

/** @typedef {import('./key_store.js').Pair} Pair */

const kFileBytesMax = 100e6; // far above what members accept, and below what would crash the tab
const kTextMax = 2e6; // characters; a textarea with more blocks the tab for seconds

/**
 * As editable(), but a value that is too large for a textarea has no text.
 * @param {string} value
 */
function codec_of(value) {
  const codec = editable(value);
  const is_too_large = codec.text.length > kTextMax;
  return { ...codec, text: is_too_large ? '' : codec.text, is_too_large };
}

/**
 * Says what becomes of the key's lease, or lets the user choose.
 * @param {Pair} base the version that is replaced
 * @param {string} former the lease of the version that the user started from
 * @param {boolean} has_ended whether `former` has
 */
function show_lease_choice(base, former, has_ended) {
  if (former === base.lease) return former !== '' && quiet(`The key keeps its lease ${lease_text(former)}.`);
  const none = ['', 'No lease: the key is permanent'];
  const kept = base.lease ? [base.lease, `Keep the current lease ${lease_text(base.lease)}`] : none;
  if (has_ended) {
    const outcome = base.lease ? `keeps its current lease ${lease_text(base.lease)}` : 'will be permanent';
    return warning(`This value had the lease ${lease_text(former)}, which has ended. The key ${outcome}.`);
  }
  const restored = former ? [former, `Attach the former lease ${lease_text(former)}`] : none;
  return [
    warning(former ? `This value had the lease ${lease_text(former)}.` : 'This value had no lease, but the key has one now.'),
    select('Lease after saving', 'lease', base.mod > 0 ? [kept, restored] : [restored, kept]),
  ];
}

export class Editor {
  /**
   * @param {string} key
   * @param {Pair} base the version that a save replaces
   * @param {Pair} source the version to start from: `base`, or an old one to restore
   * @param {(is_saved: boolean) => Promise<void>} on_close
   * @param {AbortSignal} signal
   */
  constructor(key, base, source, on_close, signal) {
    this.base = base;
    this.source = source;
    this.on_close = on_close;
    this.signal = signal;
    this.writer = new Writer(key);
    this.is_saving = false;
    this.is_closed = false;
    this.is_revealed = false; // whether a Secret may be shown
    /** @type {string | null} the text under review; null while the user writes */
    this.reviewed = null;
    this.codec = codec_of(source.value);
    /** The text for which nothing would be lost. */
    this.clean_text = this.codec.text;
    this.input = h('textarea', { class: 'code', spellcheck: 'false', autocapitalize: 'off', 'aria-label': 'Value', rows: 18 });
    this.input.value = this.codec.text;
    this.news = el('div', 'news');
    this.step = el('div');
    // The news come last, so that no button moves under the pointer when another client writes.
    this.element = h('div', { 'data-key': 'editor' }, this.step, this.news);
  }

  async start() {
    draft.changed = () => this.input.value !== this.clean_text || this.writer.is_in_doubt();
    draft.is_sent = () => this.writer.is_in_doubt();
    if (this.source.mod === this.base.mod) {
      this.write();
      return;
    }
    fill(this.step, quiet('Loading…'), buttons(this.cancel_button()));
    try {
      await this.review(false);
    } catch (error) {
      await this.close(false);
      throw error;
    }
  }

  /**
   * Tells the user of a write since the editor opened.
   * @param {Pair} current
   */
  observe(current) {
    if (this.is_closed || current.mod === this.base.mod || (current.mod > 0 && current.mod < this.base.mod)) redraw(this.news);
    else if (this.writer.has_sent(current)) redraw(this.news, quiet('Your last Save has taken effect.'));
    else redraw(this.news, warning('The key has changed since you saw it. Nothing is overwritten without your confirmation.'));
  }

  /** @param {boolean} is_saved */
  async close(is_saved) {
    if (this.is_closed || this.signal.aborted) return;
    this.is_closed = true;
    this.element.setAttribute('inert', '');
    draft.changed = () => false;
    await this.on_close(is_saved);
  }

  cancel_button() {
    return button('Cancel', async () => {
      if (await may_discard()) await this.close(false);
    });
  }

  /** Offers to replace the value with a file's content. */
  choose_file() {
    /** @param {Event} event */
    const load = async (event) => {
      const file = /** @type {HTMLInputElement} */ (event.currentTarget).files?.[0];
      if (!file) return;
      if (file.size > kFileBytesMax) throw new ApiError('too_large');
      this.source = { ...this.source, value: from_array(new Uint8Array(await file.arrayBuffer())) };
      await this.review(false);
    };
    this.reviewed = null;
    fill(this.step, quiet('This value is too large to edit here. Download it, change the file, and choose it below.'),
      field('New value', 'file', { type: 'file', onchange: action(load) }), buttons(this.cancel_button()));
  }

  write() {
    if (this.codec.is_too_large) {
      this.choose_file();
      return;
    }
    const indent = () => {
      JSON.parse(this.input.value); // throws what is wrong
      const indented = indent_json(this.input.value);
      if (indented.length > kTextMax) throw new Error('The indented value would be too large to edit here.');
      this.input.value = indented;
    };
    this.is_revealed = true;
    const is_json = /^\s*[[{]/.test(this.input.value);
    this.reviewed = null;
    fill(this.step, h('form', { class: 'editor', onsubmit: action(() => this.review(false)) },
      this.codec.hex && quiet('The value is binary, so it is edited as hexadecimal.'),
      this.input,
      buttons(el('button', 'primary', 'Review changes'), is_json && button('Indent JSON', indent), this.cancel_button())));
    this.input.focus();
  }

  /** @param {boolean} is_conflict another client has written `base` */
  async review(is_conflict) {
    const former = this.source.lease;
    const has_ended = former !== '' && former !== this.base.lease && (await seconds_left(former, this.signal)) < 0;
    const { base } = this;
    const text = this.input.value;
    const value = text === this.codec.text ? this.source.value : this.codec.bytes(text);
    const invalid = json_error(base.value) === '' ? json_error(value) ?? 'no object or array' : '';
    /** @param {Event} event */
    const save = (event) => {
      const chosen = new FormData(/** @type {HTMLFormElement} */ (event.currentTarget)).get('lease');
      const write = { value, lease: chosen === null ? base.lease : String(chosen) };
      return this.save(base, text, write, is_conflict).catch(async (error) => {
        if (is_kind(error, 'unknown_lease') && this.reviewed === text) await this.review(is_conflict);
        throw error;
      });
    };
    const conflict = base.mod > 0 ? 'Another client changed the key. Overwrite replaces this and any later value:'
      : 'The key was deleted. Overwrite creates it again, or replaces any later value:';
    const reveal = () => {
      this.is_revealed = true;
      return this.review(is_conflict);
    };
    const is_masked = !this.is_revealed && [base.value, value].some((one) => is_secret(this.writer.key, one));
    const changes = () =>
      [invalid !== '' && warning('The value is no longer valid JSON: ' + invalid), difference(base.value, value)];
    this.reviewed = text;
    fill(this.step, h('form', { class: 'editor', onsubmit: action(save) },
      is_conflict && warning(conflict),
      is_masked ? el('div', '', reveal_button(reveal)) : changes(),
      show_lease_choice(base, former, has_ended),
      buttons(
        armed(is_conflict ? el('button', 'danger', 'Overwrite') : el('button', 'primary', 'Save')),
        button('Keep editing', () => this.write()),
        this.cancel_button())));
  }

  /**
   * The user can go on editing, or leave, while the answer is outstanding.
   * @param {Pair} base the version that the user has reviewed, which may be older than `this.base`
   * @param {string} text
   * @param {import('./key_store.js').Write} write
   * @param {boolean} overwrites
   */
  async save(base, text, write, overwrites) {
    if (this.is_saving) throw new Error('The last Save has not been answered yet.');
    this.is_saving = true;
    const { is_saved, pair } = await this.writer.put(base, write, overwrites).finally(() => (this.is_saving = false));
    const is_open = !this.is_closed && !this.signal.aborted;
    if (!is_saved) {
      if (!is_open || this.reviewed !== text) throw new Error('The key has changed, so your value was not saved.');
      this.base = pair;
      this.observe(pair);
      await this.review(true);
    } else if (is_open && this.input.value !== text) {
      notify('Saved, without what you have typed since.');
      this.base = pair;
      this.source = { ...this.source, lease: pair.lease };
      this.clean_text = text;
      this.observe(pair);
      if (this.reviewed !== null) await this.review(false);
    } else {
      await this.close(true);
      notify('Saved.');
    }
  }
}
