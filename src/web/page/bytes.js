// Keys and values as byte strings: one character per byte, as atob() returns them, so that they compare like keys.

/** @typedef {string} Bytes */

const kShownMax = 100;
const kTailLength = 24;
const kArgumentsMax = 8192; // for one call of String.fromCharCode, which takes them on the stack

// Control characters, direction marks, whatever has no glyph, and all spaces except a single one between two words.
const kInvisible = /((?:(?! )[\p{C}\p{Z}\p{DI}\u2800]|(?<![^\s/]) | (?![^\s/]))+)/u;
const kNotAscii = /((?:[^ -~]|(?<![^ /]) | (?![^ /]))+)/;

const decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });

/**
 * @param {Uint8Array} array
 * @returns {Bytes}
 */
export function from_array(array) {
  let bytes = '';
  for (let at = 0; at < array.length; at += kArgumentsMax) {
    // Spreading the arguments would be several times slower.
    bytes += Reflect.apply(String.fromCharCode, null, array.subarray(at, at + kArgumentsMax));
  }
  return bytes;
}

/**
 * @param {string} text
 * @returns {Bytes} the text in UTF-8
 */
export const from_text = (text) => from_array(new TextEncoder().encode(text));

/** @param {Bytes} bytes */
export function to_array(bytes) {
  const array = new Uint8Array(bytes.length);
  for (let at = 0; at < bytes.length; ++at) array[at] = bytes.charCodeAt(at);
  return array;
}

/**
 * @param {Bytes} bytes
 * @returns {string | null} null if the bytes are not UTF-8
 */
export function to_text(bytes) {
  try {
    return decoder.decode(to_array(bytes));
  } catch {
    return null;
  }
}

/**
 * Whether there is text, and it has no control characters but tabs and line endings.
 * @param {string | null} text
 */
export const is_printable = (text) => text !== null && !/[\x00-\x08\x0b\x0c\x0e-\x1f\x7f-\x9f]/.test(text);

/**
 * @param {string | undefined} base64 a field of the JSON API, which omits empty ones
 * @returns {Bytes}
 */
export const bytes_of = (base64) => atob(base64 || '');

/**
 * The console's address of a key or folder.
 * @param {string} view
 * @param {Bytes} bytes
 */
export const href = (view, bytes) => `#/${view}/` + btoa(bytes).replaceAll('+', '-').replaceAll('/', '_').replaceAll('=', '');

/**
 * @param {string} text the last part of an address from href()
 * @returns {Bytes}
 */
export const from_address = (text) => atob(text.replaceAll('-', '+').replaceAll('_', '/'));

/** @param {Bytes} byte */
export const hex2 = (byte) => byte.charCodeAt(0).toString(16).padStart(2, '0');

/** @param {string} character */
function escape(character) {
  const code = character.codePointAt(0) ?? 0;
  const hex = code.toString(16);
  if (code <= 0xff) return '\\x' + hex2(character);
  return code <= 0xffff ? '\\u' + hex.padStart(4, '0') : `\\u{${hex}}`;
}

/**
 * Bytes as one line in which everything is visible. The user's text, at even positions, alternates with notes: escapes, and
 * the place where a long name is cut. The cut is in the middle, because keys often differ only at their end.
 * @param {Bytes} bytes
 * @param {number} length_max
 * @returns {string[]}
 */
export function pieces(bytes, length_max = kShownMax) {
  const decoded = to_text(bytes);
  const text = decoded ?? bytes;
  /** @param {string} part */
  const split = (part) =>
    part.split(decoded === null ? kNotAscii : kInvisible).map((piece, at) => (at % 2 ? [...piece].map(escape).join('') : piece));
  if (text.length <= length_max) return split(text);
  // Neither end keeps half of a surrogate pair.
  const head = text.slice(0, length_max - kTailLength).replace(/[\ud800-\udbff]$/, '');
  const tail = text.slice(-kTailLength).replace(/^[\udc00-\udfff]/, '');
  return [...split(head), '…', ...split(tail)];
}

/**
 * The pieces() as plain text.
 * @param {Bytes} bytes
 * @param {number} length_max
 */
export const show = (bytes, length_max = kShownMax) => pieces(bytes, length_max).join('');

/**
 * Whether show() leaves out a part.
 * @param {Bytes} bytes
 */
export const is_cut = (bytes) => (to_text(bytes) ?? bytes).length > kShownMax;

/**
 * The range end of a prefix; "\0" is the end of all keys.
 * @param {Bytes} prefix
 * @returns {Bytes}
 */
export function end_of(prefix) {
  let length = prefix.length;
  while (length > 0 && prefix[length - 1] === '\xff') --length;
  if (length === 0) return '\0';
  return prefix.slice(0, length - 1) + String.fromCharCode(prefix.charCodeAt(length - 1) + 1);
}

/**
 * The fields of a request for all keys with a prefix.
 * @param {Bytes} prefix
 */
export const range_of = (prefix) => ({ key: btoa(prefix || '\0'), range_end: btoa(end_of(prefix)) });

/**
 * The folder that lists a key or folder.
 * @param {Bytes} name
 * @returns {Bytes}
 */
export const folder_of = (name) => name.slice(0, name.slice(0, -1).lastIndexOf('/') + 1);

/**
 * A Kubernetes Secret, by its key or, under any prefix, by its protobuf or JSON value.
 * @param {Bytes} key
 * @param {Bytes} value
 */
export const is_secret = (key, value) =>
  /(^|\/)(registry|kubernetes\.io)\/secrets\//.test(key) || /^k8s\0[^]{0,16}\x12\x06Secret|"kind"\s*:\s*"Secret"/.test(value);
