// The form for a new key. It never replaces a key that exists.
import { call } from './api.js';
import { from_text, href, to_text } from './bytes.js';
import { action, buttons, draft, el, field, h, labeled, notify } from './dom.js';
import { is_unanswered, kMissing, Writer } from './key_store.js';

const kTtlMax = 9e9; // etcd's limit

/**
 * @param {Writer} writer
 * @param {string} value
 * @param {string} ttl in seconds; '': no lease
 */
async function create(writer, value, ttl) {
  const lease = ttl ? (await call('lease/grant', { TTL: Number(ttl) })).ID : '';
  try {
    if (!(await writer.put(kMissing, { value, lease })).is_saved) throw new Error('The key already exists.');
  } catch (error) {
    // Revoking would delete a key that was written after all. A lease that stays expires by itself.
    if (lease && !is_unanswered(error)) await call('lease/revoke', { ID: lease }).catch(() => {});
    throw error;
  }
}

/**
 * @param {string} folder
 * @param {AbortSignal} signal
 */
export function show_new_key(folder, signal) {
  const prefix = to_text(folder) ?? '';
  const name = h('input', { name: 'key', value: prefix, required: true, class: 'code', autocomplete: 'off', autocapitalize: 'off',
    spellcheck: 'false' });
  const value = h('textarea', { name: 'value', class: 'code', rows: 12, spellcheck: 'false' });
  const ttl = field('TTL in seconds (optional)', 'ttl', { type: 'number', min: 1, max: kTtlMax });
  let writer = new Writer('');

  /**
   * The key's page replaces the form after a save, so nothing can be typed meanwhile.
   * @param {boolean} is_locked
   */
  function lock(is_locked) {
    form.querySelectorAll('input, textarea').forEach((input) => input.toggleAttribute('readonly', is_locked));
  }

  async function save() {
    const key = from_text(name.value);
    if (writer.key !== key) writer = new Writer(key);
    lock(true);
    await create(writer, from_text(value.value), String(new FormData(form).get('ttl'))).finally(() => lock(false));
    notify('Saved.');
    if (signal.aborted) return;
    draft.changed = () => false;
    location.hash = href('key', key);
  }

  /** @type {HTMLFormElement} */
  const form = h('form', { class: 'editor', onsubmit: action(save) },
    labeled('Key', name), labeled('Value', value), ttl, buttons(el('button', 'primary', 'Save')));
  draft.changed = () => name.value !== prefix || value.value !== '' || writer.is_in_doubt();
  draft.is_sent = () => writer.is_in_doubt();
  return [el('h1', '', 'New key'), form];
}
