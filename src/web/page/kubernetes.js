// A Kubernetes object as YAML-like text. Kubernetes stores protobuf, which has only the numbers of fields. A field has a name
// here only if kubernetes_fields.js has one for this API version and kind; any other is shown as "field 7". Pure.
//
// That table has a word NUMBER:NAME:TYPE for each field. A field without a type is text. A message without a name is inlined
// into its parent. After the name, "[]" marks a list, "{}" a map, and "?" a field that is written as zero when it is not set.
import { is_printable, to_text } from './bytes.js';
import { kFields } from './kubernetes_fields.js';

/** @typedef {import('./bytes.js').Bytes} Bytes */
/** @typedef {[number, bigint | Bytes]} WireField */
/** @typedef {string | boolean | bigint | null | TreeList | TreeMap} Tree */
/** @typedef {Array<Tree>} TreeList */
/** @typedef {Map<string, Tree>} TreeMap */
/** @typedef {{name: string, mark: string, type: string}} Field */

const kMagic = 'k8s\0';
const kDepthMax = 20; // of messages whose type is not known
const kFieldNumberMax = 1000; // a higher one is a sign that the bytes are no message
const kWorkMax = 500000; // fields read, and lines of text written, for one object

// --- protobuf ---

class TooLarge extends Error {}

let fields_left = 0; // of the object that is being read

/**
 * @param {Bytes} bytes
 * @returns {WireField[] | null} null unless the bytes are a message of varints and strings, which is all that Kubernetes uses
 */
function read_message(bytes) {
  /** @type {WireField[]} */
  const fields = [];
  let at = 0;
  function read_varint() {
    let value = 0n;
    for (let shift = 0n; shift < 70n && at < bytes.length; shift += 7n) {
      const byte = bytes.charCodeAt(at++);
      value |= BigInt(byte & 0x7f) << shift;
      if (byte < 0x80) return value;
    }
    return null;
  }
  while (at < bytes.length) {
    if (--fields_left < 0) throw new TooLarge();
    const tag = Number(read_varint());
    const number = Math.floor(tag / 8);
    const value = read_varint();
    if (number === 0 || number > kFieldNumberMax || value === null) return null;
    if (tag % 8 === 0) {
      fields.push([number, BigInt.asIntN(64, value)]);
    } else if (tag % 8 === 2 && value <= bytes.length - at) {
      fields.push([number, bytes.slice(at, at + Number(value))]);
      at += Number(value);
    } else {
      return null;
    }
  }
  return fields;
}

/**
 * @param {WireField[] | null} fields
 * @param {number} wanted
 * @returns {Bytes} empty if the field is missing
 */
function bytes_at(fields, wanted) {
  const value = fields?.find(([number]) => number === wanted)?.[1];
  return typeof value === 'string' ? value : '';
}

/**
 * @param {WireField[]} fields
 * @param {number} wanted
 */
function integer_at(fields, wanted) {
  const value = fields.find(([number]) => number === wanted)?.[1];
  return typeof value === 'bigint' ? value : 0n;
}

// --- values ---

/**
 * @param {Bytes} bytes
 * @returns {Tree}
 */
function read_text(bytes) {
  return to_text(bytes) ?? new Map([['base64', btoa(bytes)]]);
}

/**
 * Text can look like a message and the reverse: "\n#" and 35 more bytes is both. Lengths that add up exactly are rarely an
 * accident, so they decide for a message. Numbers alone do not, because "hi" is such a message too.
 * @param {bigint | Bytes} value of a field whose type is not known
 * @param {number} depth
 * @returns {Tree}
 */
function guess_value(value, depth) {
  if (typeof value === 'bigint') return value;
  const fields = depth < kDepthMax ? read_message(value) : null;
  if (!fields) return read_text(value);
  const is_message = fields.some(([, inner]) => typeof inner === 'string') || !is_printable(to_text(value));
  return is_message ? read_fields(fields, new Map(), depth + 1) : read_text(value);
}

/**
 * @param {WireField[]} fields seconds and nanoseconds
 * @param {boolean} has_microseconds
 * @returns {Tree}
 */
function read_time(fields, has_microseconds) {
  if (fields.length === 0) return null;
  const date = new Date(Number(integer_at(fields, 1)) * 1000);
  if (Number.isNaN(date.getTime())) return read_fields(fields, new Map(), 0);
  const fraction = has_microseconds ? '.' + String(integer_at(fields, 2) / 1000n).padStart(6, '0') : '';
  return date.toISOString().replace('.000', fraction);
}

/**
 * @param {bigint | Bytes} value
 * @param {string} type
 * @returns {Tree | undefined} undefined if the value is not of that type
 */
function read_value(value, type) {
  if (typeof value === 'bigint') {
    if (type === 'bool') return value !== 0n;
    return type === 'int' ? value : undefined;
  }
  if (type === '') return read_text(value);
  const fields = type === 'bool' || type === 'int' ? null : read_message(value);
  if (!fields) return undefined;
  if (type === 'time' || type === 'microtime') return read_time(fields, type === 'microtime');
  if (type === 'wrapped') return read_text(bytes_at(fields, 1));
  if (type === 'strings') return fields.map(([, item]) => (typeof item === 'string' ? read_text(item) : item));
  if (type === 'int_or_string') return integer_at(fields, 1) === 0n ? integer_at(fields, 2) : read_text(bytes_at(fields, 3));
  return read_fields(fields, fields_of(type) ?? new Map(), 0);
}

// --- messages ---

/** @type {Map<string, Map<number, Field>>} */
const parsed_types = new Map();

/**
 * @param {string} type such as "apps/v1.Deployment"
 * @returns {Map<number, Field> | undefined}
 */
function fields_of(type) {
  if (parsed_types.has(type)) return parsed_types.get(type);
  const dot = type.lastIndexOf('.');
  const api_version = type.slice(0, dot);
  const words = Object.keys(kFields).includes(api_version) && kFields[api_version][type.slice(dot + 1)];
  if (typeof words !== 'string') return undefined;
  const fields = new Map();
  for (const [, number, name, mark, inner = ''] of words.matchAll(/(\d+):([\w-]*)(\[\]|\{\}|\?|)(?::(\S+))?/g)) {
    fields.set(Number(number), { name, mark, type: /^[A-Z]\w*$/.test(inner) ? `${api_version}.${inner}` : inner });
  }
  parsed_types.set(type, fields);
  return fields;
}

/**
 * The child of that name, which is `initial` if there was none.
 * @template {TreeList | TreeMap} Child
 * @param {TreeMap} tree
 * @param {string} name
 * @param {Child} initial
 */
function child_of(tree, name, initial) {
  if (!tree.has(name)) tree.set(name, initial);
  return /** @type {Child} */ (tree.get(name));
}

/**
 * @param {TreeMap} tree
 * @param {Field} field
 * @param {bigint | Bytes} value
 * @returns {boolean} false if the value does not fit the field
 */
function add_known(tree, { name, mark, type }, value) {
  if (mark === '{}') {
    const entry = typeof value === 'string' ? read_message(value) : null;
    const key = to_text(bytes_at(entry, 1));
    const inner = read_value(entry?.find(([number]) => number === 2)?.[1] ?? '', type);
    if (!entry || key === null || inner === undefined) return false;
    child_of(tree, name, new Map()).set(key, inner);
    return true;
  }
  const read = read_value(value, type);
  if (read === undefined) return false;
  if (mark === '[]') {
    child_of(tree, name, /** @type {TreeList} */ ([])).push(read);
  } else if (name === '' && read instanceof Map) {
    // The number of an unknown field means nothing in the parent.
    for (const [key, inner] of read) tree.set(key.startsWith('field ') ? `${key} of ${type}` : key, inner);
  } else if (mark !== '?' || read) {
    tree.set(name, read);
  }
  return true;
}

/**
 * @param {WireField[]} fields
 * @param {Map<number, Field>} known
 * @param {number} depth
 * @returns {TreeMap}
 */
function read_fields(fields, known, depth) {
  /** @type {TreeMap} */
  const tree = new Map();
  /** @type {Map<number, TreeList>} */
  const others = new Map();
  for (const [number, value] of fields) {
    const field = known.get(number);
    if (field && add_known(tree, field, value)) continue;
    if (!others.has(number)) others.set(number, []);
    others.get(number)?.push(guess_value(value, depth));
  }
  for (const [number, values] of others) tree.set(`field ${number}`, values.length === 1 ? values[0] : values);
  return tree;
}

/**
 * Of a kind that is not in the table, only the metadata is known, and it is recognized by its UID.
 * @param {WireField[]} fields
 * @returns {Map<number, Field>}
 */
function fields_of_other_kind(fields) {
  const uid = bytes_at(read_message(bytes_at(fields, 1)), 5);
  const has_metadata = /^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/.test(uid);
  return new Map(has_metadata ? [[1, { name: 'metadata', mark: '', type: 'meta.ObjectMeta' }]] : []);
}

/**
 * @param {Bytes} bytes
 * @returns {TreeMap | null} null if the bytes are not a Kubernetes object in protobuf, or have too many fields
 */
export function read_object(bytes) {
  if (!bytes.startsWith(kMagic)) return null;
  fields_left = kWorkMax;
  try {
    const envelope = read_message(bytes.slice(kMagic.length));
    const type = read_message(bytes_at(envelope, 1));
    const api_version = to_text(bytes_at(type, 1));
    const kind = to_text(bytes_at(type, 2));
    const fields = read_message(bytes_at(envelope, 2));
    if (!api_version || !kind || !fields) return null;
    const known = fields_of(`${api_version}.${kind}`) ?? fields_of_other_kind(fields);
    return new Map([['apiVersion', api_version], ['kind', kind], ...read_fields(fields, known, 0)]);
  } catch (error) {
    if (error instanceof TooLarge) return null;
    throw error;
  }
}

// --- text ---

/**
 * Text on one line. It is quoted if it could be taken for something else, or has characters that cannot be seen.
 * @param {string} text
 */
function one_line(text) {
  const is_plain = is_printable(text) && !/^$|^[\s"|]|\s$|[\t\r\n]|^(true|false|null|\{\}|\[\]|-?\d+)$/.test(text);
  if (is_plain) return text;
  return JSON.stringify(text).replace(/[\x7f-\x9f]/g, (code) => '\\u00' + code.charCodeAt(0).toString(16));
}

/**
 * @param {string[]} lines receives the output
 * @param {string} head the start of the first line: a name with its colon, or a dash
 * @param {Tree} tree
 * @param {string} indent of the tree's own lines
 */
function write_tree(lines, head, tree, indent) {
  if (tree instanceof Map && tree.size > 0) {
    // The first field of a list's item stands behind the dash.
    let start = head.endsWith('-') ? head + ' ' : indent;
    if (start === indent) lines.push(head);
    for (const [name, inner] of tree) {
      write_tree(lines, `${start}${one_line(name)}:`, inner, indent + '  ');
      start = indent;
    }
  } else if (Array.isArray(tree) && tree.length > 0) {
    lines.push(head);
    for (const inner of tree) write_tree(lines, indent + '-', inner, indent + '  ');
  } else if (tree instanceof Map || Array.isArray(tree)) {
    lines.push(`${head} ${tree instanceof Map ? '{}' : '[]'}`);
  } else if (typeof tree !== 'string') {
    lines.push(`${head} ${tree}`);
  } else {
    write_text(lines, head, tree, indent);
  }
}

/**
 * @param {string[]} lines
 * @param {string} head
 * @param {string} text
 * @param {string} indent
 */
function write_text(lines, head, text, indent) {
  const parts = text.split('\n', kWorkMax);
  if (parts.length === 1 || lines.length + parts.length >= kWorkMax || !is_printable(text) || text.includes('\r')) {
    lines.push(`${head} ${one_line(text)}`);
    return;
  }
  const ends_with_newline = text.endsWith('\n');
  if (ends_with_newline) parts.pop();
  lines.push(`${head} ${ends_with_newline ? '|' : '|-'}`);
  for (const part of parts) lines.push(indent + part);
}

/** @param {TreeMap} object */
export function object_text(object) {
  /** @type {string[]} */
  const lines = [];
  for (const [name, tree] of object) write_tree(lines, name + ':', tree, '  ');
  return lines.join('\n') + '\n';
}
