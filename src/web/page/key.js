// One key: its value, its history and its editor. A save succeeds only if the key has not changed since it was read; otherwise
// the user sees the difference and decides.
import { call, read, watch } from './api.js';
import { bytes_of, from_text, href, is_cut, is_secret, show, to_array, to_text } from './bytes.js';
import { action, ask, button, buttons, download, draft, el, fact, field, fill, h, labeled, may_discard, name_of, notify, quiet,
  report, warning } from './dom.js';
import { duration, id_text, number, size } from './formats.js';
import { repeat } from './fresh.js';
import { may } from './rights.js';
import { show_diff } from './diff.js';
import { editable, forms_of, indent_json, json_error } from './values.js';

const kShownMax = 200000; // characters shown before "Show all"
const kRetryMs = 2000;
const kMissing = { value: '', mod: 0 };

let preferred = ''; // the form that the user last chose

const pair_of = (kv) => (kv ? { ...kv, value: bytes_of(kv.value), mod: Number(kv.mod_revision) } : kMissing);
const read_pair = async (key, revision) => pair_of((await read('kv/range', { key: btoa(key), revision })).kvs?.[0]);
const unchanged = (key, mod) => [{ key: btoa(key), target: 'MOD', result: 'EQUAL', mod_revision: String(mod) }];

// Puts `value` if the key is still at revision `mod` (0: missing). Returns null on success, or else the current pair.
async function save(key, value, mod, options) {
  const answer = await call('kv/txn', {
    compare: unchanged(key, mod),
    success: [{ request_put: { key: btoa(key), value: btoa(value), ...options } }],
    failure: [{ request_range: { key: btoa(key) } }],
  });
  if (!answer.succeeded) return pair_of(answer.responses[0].response_range.kvs?.[0]);
  draft.changed = () => false;
  notify('Saved.');
  return null;
}

// The clipboard holds only text, so other bytes are copied as base64.
async function copy(value) {
  const exact = value.includes('\0') ? null : to_text(value), text = exact ?? btoa(value);
  if (navigator.clipboard) {
    await navigator.clipboard.writeText(text);
  } else {
    // Without TLS, browsers offer only the legacy API.
    const supply = (event) => (event.clipboardData.setData('text/plain', text), event.preventDefault());
    document.addEventListener('copy', supply, { once: true });
    if (!document.execCommand('copy')) throw new Error('The browser refused to copy.');
  }
  notify(exact === null ? 'The value is binary and was copied as base64. Download saves the raw bytes.' : 'Copied.');
}

// --- viewing ---

// Compares the most readable forms, unless they hide the difference.
function difference(before, after) {
  const [old, now] = [before, after].map((value) => forms_of(value)[0][1]());
  return old !== now || before === after ? show_diff(old, now) : show_diff(editable(before).text, editable(after).text);
}

function show_value(key, pair) {
  const forms = forms_of(pair.value), body = el('div');
  if (pair.version > 1) forms.push(['Changes']);
  async function choose([, text]) {
    if (!text) {
      const before = await read_pair(key, pair.mod - 1).catch(() => null);
      return fill(body, before ? difference(before.value, pair.value) : quiet('The previous version was compacted.'));
    }
    const full = text(), pre = (shown) => h('pre', { class: 'code', tabindex: '0', 'aria-label': 'Value' },
      shown || '(empty)');
    fill(body, pre(full.slice(0, kShownMax)), full.length > kShownMax && button('Show all', () => fill(body, pre(full))));
  }
  const first = forms.find(([name]) => name === preferred) || forms[0];
  const option = (form) => el('label', '',
    h('input', { type: 'radio', name: 'form', checked: form === first, onchange: () => ((preferred = form[0]), choose(form)) }),
    el('span', '', form[0]));
  choose(first);
  return [el('fieldset', 'forms', el('legend', 'unseen', 'Show as'), forms.map(option)), body];
}

function facts(pair) {
  const lease = el('span', '', id_text(pair.lease));
  if (pair.lease) {
    call('lease/timetolive', { ID: pair.lease })
      .then(({ TTL }) => TTL > 0 && lease.append(`, expires in ${duration(TTL)}`), () => {});
  }
  return el('dl', 'facts', fact('Revision', number(pair.mod)), fact('Created', number(pair.create_revision)),
    fact('Version', number(pair.version)), fact('Size', size(pair.value.length)), pair.lease && fact('Lease', lease));
}

export function show_key(key, signal) {
  const problem = el('div'), body = el('div', '', quiet('Loading…')), value = el('div'), writes = may('WRITE', key);
  let current = null, editing = false, revealed = false;

  const whole_key = is_cut(key) && el('details', 'whole', el('summary', '', `Whole key, ${size(key.length)}`),
    el('pre', 'code', show(key, Infinity)));
  const title = (...all) => [el('div', 'title', el('h1', 'code', name_of(key)), buttons(all)), whole_key];

  function draw_value(pair) {
    const is_old = pair.mod !== current.mod, restore = () => edit(pair.value);
    fill(value,
      is_old && warning(`Value at revision ${number(pair.mod)}. `, writes && button('Restore', restore, 'plain')),
      !revealed && is_secret(key, pair.value) ? button('•••••••• Reveal secret', () => ((revealed = true), draw_value(pair))) :
        show_value(key, pair));
  }

  function history() {
    const rows = el('ol', 'history'), more = el('div');
    async function load(before) {
      const answer = await read('browse/history', { key: btoa(key), before, limit: 20 });
      const changes = answer.changes || [];
      // A version written before the last compaction can be read only at the compaction's revision.
      const open = async (change) => draw_value(await read_pair(key, Math.max(change.revision, answer.compact_revision || 0)));
      for (const change of changes) {
        const text = `Revision ${number(change.revision)}`, is_current = Number(change.revision) === current.mod;
        rows.append(el('li', '', change.deleted ? el('span', '', text) : button(text, () => open(change), 'plain'),
          el('span', 'about', change.deleted ? 'deleted' : is_current ? 'current' : size(change.size))));
      }
      fill(more, answer.more ? button('Older', () => load(changes.at(-1).revision), 'plain') : quiet('No older versions.'));
      const last = !before && !current.mod && changes.find((change) => !change.deleted);
      if (last) await open(last);
    }
    load().catch(report);
    return el('section', 'past', el('h2', '', 'History'), rows, more);
  }

  function draw() {
    if (!current.mod) {
      fill(value);
      return fill(body, title(writes && button('Create', () => edit(''))), el('p', '', 'This key does not exist.'), value,
        history());
    }
    draw_value(current);
    fill(body, title(writes && [button('Edit', () => edit(current.value), 'primary'), button('Delete', remove, 'danger')],
      button('Copy', () => copy(current.value)),
      button('Download', () => download(show(key).split('/').pop() || 'value', [to_array(current.value)]))),
    facts(current), value, history());
  }

  async function remove() {
    const { mod } = current;
    if (!(await ask('Delete this key?', el('p', 'code', name_of(key)), 'Delete', true))) return;
    const answer = await call('kv/txn', { compare: unchanged(key, mod),
      success: [{ request_delete_range: { key: btoa(key) } }] });
    if (!answer.succeeded) throw new Error('The key has changed in the meantime and was not deleted.');
    notify('Deleted.');
    await reload();
  }

  function edit(initial) {
    editing = true;
    fill(body, title(), editor(key, current, initial, async () => {
      draft.changed = () => false;
      editing = false;
      fill(problem);
      draw();
      await reload();
    }));
    body.querySelector('textarea')?.focus();
  }

  // Returns the store's revision.
  async function reload() {
    const answer = await read('kv/range', { key: btoa(key) }, signal), pair = pair_of(answer.kvs?.[0]);
    const is_new = pair.mod !== current?.mod;
    current = pair;
    if (!editing) fill(problem);
    if (is_new && editing) fill(problem, warning('The key has changed. You will see the difference before saving.'));
    else if (is_new) draw();
    return Number(answer.header.revision);
  }

  // The watch starts at the store's revision, because the key's own may be compacted. After an error it starts over.
  async function follow() {
    for await (const { problem } of watch({ key: btoa(key) }, signal, (await reload()) + 1)) problem || (await reload());
  }
  repeat(follow, kRetryMs, signal, (error) => {
    if (!current) fill(body, title());
    if (!/compacted/.test(error.message)) fill(problem, warning(current && 'Live updates are paused: ', error.message));
  });
  return el('div', 'key', problem, body);
}

// --- editing ---

// Two steps: edit the text, then review the difference and save. `base` is the pair that the save replaces.
function editor(key, base, initial, done) {
  const source = editable(initial), form = el('form', 'editor');
  const text = h('textarea', { class: 'code', spellcheck: 'false', autocapitalize: 'off', 'aria-label': 'Value', rows: 18 });
  text.value = source.text;
  draft.changed = () => text.value !== source.text;
  const cancel = () => button('Cancel', async () => (await may_discard()) && done());

  function write() {
    const indent = () => (JSON.parse(text.value), (text.value = indent_json(text.value)));
    fill(form, source.hex && quiet('The value is binary, so it is edited as hexadecimal.'), text,
      buttons(el('button', 'primary', 'Review changes'),
        /^\s*[[{]/.test(text.value) && button('Indent JSON', indent), cancel()));
    form.onsubmit = action(() => review(false));
  }

  function review(conflict) {
    const value = source.bytes(text.value);
    const invalid = json_error(base.value) === '' && (json_error(value) ?? 'no object or array');
    fill(form,
      conflict && warning(`Another client ${base.mod ? 'changed' : 'deleted'} the key. Saving would make these changes:`),
      !!invalid && warning('The value is no longer valid JSON: ' + invalid), difference(base.value, value),
      buttons(el('button', conflict ? 'danger' : 'primary', conflict ? 'Overwrite' : 'Save'), button('Keep editing', write),
        cancel()));
    form.onsubmit = action(async () => {
      const other = await save(key, value, base.mod, { ignore_lease: Boolean(base.lease) });
      if (!other) return done();
      base = other;
      review(true);
    });
  }
  initial === base.value ? write() : review(false); // a restored version needs no editing
  return form;
}

export function show_new_key(folder) {
  const name = to_text(folder) ?? '', entered = () => Object.fromEntries(new FormData(form));
  async function create() {
    const { key, value, ttl } = entered(), lease = ttl ? (await call('lease/grant', { TTL: ttl })).ID : undefined;
    try {
      const existing = await save(from_text(key), from_text(value.replaceAll('\r\n', '\n')), 0, { lease });
      if (existing) throw new Error('The key already exists.');
    } catch (error) {
      if (lease) await call('lease/revoke', { ID: lease }).catch(() => {});
      throw error;
    }
    location.hash = href('key', from_text(key));
  }
  const form = h('form', { class: 'editor', onsubmit: action(create) },
    field('Key', 'key', { value: name, required: true, class: 'code', autocapitalize: 'off' }),
    labeled('Value', h('textarea', { name: 'value', class: 'code', rows: 12, spellcheck: 'false' })),
    field('TTL in seconds (optional)', 'ttl', { type: 'number', min: 1 }), buttons(el('button', 'primary', 'Save')));
  draft.changed = () => entered().key !== name || entered().value !== '';
  return [el('h1', '', 'New key'), form];
}
