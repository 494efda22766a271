// One version's value in the form that the user chooses, or its difference from the version before.
import { is_secret } from './bytes.js';
import { show_diff } from './diff.js';
import { button, el, h, quiet, redraw, warning } from './dom.js';
import { is_kind } from './errors.js';
import { count } from './formats.js';
import { read_pair } from './key_store.js';
import { editable, forms_of } from './values.js';

/** @typedef {import('./key_store.js').Pair} Pair */

const kShownMax = 200000; // characters before "Show all"
const kChanges = 'Changes';

let preferred = ''; // the form that the user last chose

/**
 * Compares the most readable forms, unless they hide the difference.
 * @param {string} before
 * @param {string} after
 */
export function difference(before, after) {
  const [old, now] = [before, after].map((value) => forms_of(value)[0][1]());
  return old !== now || before === after ? show_diff(old, now) : show_diff(editable(before).text, editable(after).text);
}

export class ValueView {
  /**
   * @param {string} key
   * @param {AbortSignal} signal
   */
  constructor(key, signal) {
    this.key = key;
    this.signal = signal;
    /** @type {Pair | null} */
    this.pair = null;
    this.is_revealed = false;
    this.shows_all = false;
    this.drawings = 0; // so that a late answer is not shown for another version or form
    this.body = h('div', { 'data-key': 'body' });
    this.element = h('div', { class: 'value', 'data-key': 'value' });
  }

  /** @param {Pair} pair */
  show(pair) {
    if (pair !== this.pair) this.draw(pair);
    return this.element;
  }

  /** @param {Pair} pair */
  draw(pair) {
    this.pair = pair;
    ++this.drawings;
    if (!this.is_revealed && is_secret(this.key, pair.value)) {
      const reveal = () => {
        this.is_revealed = true;
        this.draw(pair);
      };
      redraw(this.element, button('•••••••• Reveal secret', reveal));
      return;
    }
    const forms = new Map(forms_of(pair.value));
    const names = pair.version > 1 ? [...forms.keys(), kChanges] : [...forms.keys()];
    const chosen = names.includes(preferred) ? preferred : names[0];
    const options = names.map((name) => this.option(name, pair));
    redraw(this.element, el('fieldset', 'forms', el('legend', 'unseen', 'Show as'), options), this.body);
    this.element.querySelectorAll('input').forEach((input) => (input.checked = input.value === chosen));
    const text = forms.get(chosen);
    if (text) this.draw_text(text());
    else this.draw_changes(pair);
  }

  /**
   * @param {string} name
   * @param {Pair} pair
   */
  option(name, pair) {
    const onchange = () => {
      preferred = name;
      this.draw(pair);
    };
    const input = h('input', { type: 'radio', name: 'form', value: name, onchange });
    return h('label', { 'data-key': name }, input, el('span', '', name));
  }

  /** @param {string} text */
  draw_text(text) {
    const shown = this.shows_all || text.length <= kShownMax ? text : text.slice(0, kShownMax).replace(/[\ud800-\udbff]$/, '');
    const show_all = () => {
      this.shows_all = true;
      this.draw_text(text);
    };
    redraw(this.body,
      h('pre', { class: 'code', tabindex: '0', 'aria-label': 'Value' }, shown || '(empty)'),
      shown !== text && quiet(`${count(text.length - shown.length, 'more character')}. `, button('Show all', show_all)));
  }

  /** @param {Pair} pair */
  async draw_changes(pair) {
    const drawing = this.drawings;
    redraw(this.body, quiet('Loading…'));
    let content;
    try {
      content = difference((await read_pair(this.key, pair.mod - 1, this.signal)).value, pair.value);
    } catch (error) {
      const again = button('Try again', () => this.draw(pair), 'plain');
      if (is_kind(error, 'compacted')) content = quiet('The previous version was compacted.');
      else content = warning('The previous version could not be read. ', /** @type {Error} */ (error).message, ' ', again);
    }
    if (drawing === this.drawings) redraw(this.body, content);
  }
}
