// One version's value in the form that the user chooses, or its difference from the version before.
import { is_secret } from './bytes.js';
import { show_diff } from './diff.js';
import { button, buttons, el, h, quiet, redraw, warning } from './dom.js';
import { is_kind } from './errors.js';
import { number } from './formats.js';
import { read_pair } from './key_store.js';
import { editable, forms_of, kKubernetesForm, split_text } from './values.js';

/** @typedef {import('./key_store.js').Pair} Pair */

const kPartLength = 50000; // characters on the page at a time; laying out one long line takes quadratic time
const kNarrow = matchMedia('(max-width: 72rem)'); // too narrow for 16 bytes in a row of hexadecimal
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

/** @param {() => unknown} reveal */
export const reveal_button = (reveal) => button('•••••••• Reveal secret', reveal);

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
    this.drawings = 0; // so that a late answer is not shown for another version or form
    this.body = h('div', { 'data-key': 'body' });
    this.element = h('div', { class: 'value', 'data-key': 'value' });
    kNarrow.addEventListener('change', () => this.pair && this.draw(this.pair), { signal });
  }

  /** @param {Pair} pair */
  show(pair) {
    if (pair !== this.pair) this.draw(pair);
    return this.element;
  }

  /** The text of a Kubernetes object, unless the user has chosen to see its bytes. */
  decoded() {
    const text = preferred === 'Hex' ? undefined : new Map(forms_of(this.pair?.value ?? '')).get(kKubernetesForm);
    return text?.() ?? null;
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
      redraw(this.element, reveal_button(reveal));
      return;
    }
    const forms = new Map(forms_of(pair.value, kNarrow.matches ? 8 : 16));
    const names = pair.version > 1 ? [...forms.keys(), kChanges] : [...forms.keys()];
    const chosen = names.includes(preferred) ? preferred : names[0];
    const options = names.map((name) => this.option(name, pair));
    redraw(this.element, el('fieldset', 'forms', el('legend', 'unseen', 'Show as'), options), this.body);
    this.element.querySelectorAll('input').forEach((input) => (input.checked = input.value === chosen));
    const text = forms.get(chosen);
    if (text) this.draw_text(split_text(text(), kPartLength), chosen === 'Hex');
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

  /**
   * @param {string[]} parts
   * @param {boolean} is_hex
   * @param {number} shown the index of a part
   */
  draw_text(parts, is_hex, shown = 0) {
    /** @param {number} step */
    const turn = (step) => () => this.draw_text(parts, is_hex, (shown + step + parts.length) % parts.length);
    const properties = { class: is_hex ? 'code hex' : 'code', tabindex: '0', 'aria-label': 'Value', 'data-key': shown };
    redraw(this.body, h('pre', properties, parts[shown] ?? '(empty)'), parts.length > 1 && [
      quiet(`Part ${number(shown + 1)} of ${number(parts.length)}`),
      buttons(button('Previous part', turn(-1)), button('Next part', turn(1))),
    ]);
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
