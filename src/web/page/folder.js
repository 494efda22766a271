// Actions on a whole folder: export and import. Files use the JSON lines of `etcdctl export` and `etcdctl import`.
import { call, read } from './api.js';
import { bytes_of, from_text, range_of, show, to_text } from './bytes.js';
import { ask, download, el, field, notify } from './dom.js';
import { count, id_text } from './formats.js';

const kExportPage = 200;
const kBatchKeys = 128, kBatchBytes = 500000;
const kImportBytesMax = 256e6;

const title = (folder) => show(folder) || 'the whole store';

function encode(name, coded = '') {
  const text = to_text(bytes_of(coded));
  return text === null ? { [name + '_base64']: coded } : { [name]: text };
}

// All pages are read at the revision of the first.
export async function export_folder(folder) {
  const request = { ...range_of(folder), limit: kExportPage }, lines = [];
  for (let more = true; more;) {
    const answer = await read('kv/range', request);
    request.revision ||= answer.header.revision;
    for (const kv of answer.kvs || []) {
      const lease = kv.lease && id_text(BigInt.asUintN(64, BigInt(kv.lease)));
      lines.push(JSON.stringify({ ...encode('key', kv.key), ...encode('value', kv.value), lease }) + '\n');
      request.key = btoa(bytes_of(kv.key) + '\0');
    }
    more = answer.more;
  }
  download(`etcd-${folder.replace(/\W+/g, '-').replace(/^-|-$/g, '') || 'all'}.jsonl`, lines);
  notify(`Exported ${count(lines.length, 'key')}.`);
}

function decode(record, name) {
  const text = record?.[name], coded = record?.[name + '_base64'];
  if (typeof (text ?? coded) !== 'string') throw new Error(`"${name}" or "${name}_base64" must be a string`);
  return typeof text === 'string' ? from_text(text) : atob(coded);
}

// The whole file is checked before anything is written.
async function parse(file, folder) {
  if (file.size > kImportBytesMax) throw new Error('The file is too large for the browser. Use etcdctl import.');
  const bytes = await file.arrayBuffer(), pairs = new Map();
  let text, skipped = 0;
  try {
    text = new TextDecoder('utf-8', { fatal: true }).decode(bytes);
  } catch {
    throw new Error('The file is not UTF-8 text.');
  }
  text.split('\n').forEach((line, at) => {
    if (!line.trim()) return;
    try {
      const record = JSON.parse(line), key = decode(record, 'key'), value = decode(record, 'value');
      if (!key) throw new Error('the key is empty');
      if (record.lease || !key.startsWith(folder)) ++skipped;
      else pairs.set(key, value);
    } catch (error) {
      throw new Error(`Line ${at + 1}: ${error.message}. Nothing was imported.`);
    }
  });
  return [[...pairs], skipped];
}

export async function import_folder(folder) {
  const input = await ask(`Import into ${title(folder)}`, field('Exported file', 'file', { type: 'file', required: true }),
    'Next');
  if (!input) return;
  const [pairs, skipped] = await parse(input.file, folder);
  const text = el('p', '', 'Existing keys with the same names are overwritten.',
    skipped > 0 && ` Skipped, because outside this folder or attached to a lease: ${count(skipped, 'key')}.`);
  if (!(await ask(`Import ${count(pairs.length, 'key')}?`, text, 'Import', true))) return;
  for (let done = 0, most = kBatchKeys; done < pairs.length;) {
    let bytes = 0;
    const batch = pairs.slice(done, done + most).filter(([key, value], at) =>
      (bytes += key.length + value.length) <= kBatchBytes || at === 0);
    try {
      await call('kv/txn', { success: batch.map(([key, value]) => ({ request_put: { key: btoa(key), value: btoa(value) } })) });
      done += batch.length;
    } catch (error) {
      // The member's limits may be lower than the defaults.
      most = error.kind === 'too_large' ? batch.length >> 1 : 0;
      if (!most) throw new Error(`Stopped after ${count(done, 'key')}: ${error.message}`);
    }
  }
  notify(`Imported ${count(pairs.length, 'key')}.`);
}
