// The forms in which a value is shown and edited: a Kubernetes object, JSON, text or hexadecimal. Pure. Time and memory grow
// linearly with the value, whatever its shape.
import { from_array, from_text, is_printable, to_text } from './bytes.js';
import { object_text, read_object } from './kubernetes.js';

/** @typedef {import('./bytes.js').Bytes} Bytes */

// Indentation grows with the square of the nesting. Beyond either limit, JSON stays on its line.
const kIndentLevelsMax = 40;
const kIndentTotalMax = 20e6;

export const kKubernetesForm = 'Kubernetes';

const kRowBytes = 16;
const kDigits = new TextEncoder().encode('0123456789abcdef');
const kSpace = 0x20;
const kNewline = 0x0a;
const kMiddleDot = 0xb7;

// --- JSON ---

/**
 * @param {Bytes} bytes
 * @returns {string | null} null if the bytes do not look like a JSON object or array, "" if they are valid JSON, or else the
 *   parser's error
 */
export function json_error(bytes) {
  const text = /^[ \t\r\n]*[[{]/.test(bytes) ? to_text(bytes) : null;
  if (text === null) return null;
  try {
    JSON.parse(text);
    return '';
  } catch (error) {
    return /** @type {Error} */ (error).message;
  }
}

/**
 * @param {string} text
 * @param {number} begin the position of a string's opening quote
 * @returns {number} the position after its closing quote
 */
function end_of_string(text, begin) {
  let at = begin + 1;
  while (at < text.length && text[at] !== '"') at += text[at] === '\\' ? 2 : 1;
  return at + 1;
}

/**
 * Changes only white space, so numbers keep their digits and fields their order.
 * @param {string} text valid JSON
 */
export function indent_json(text) {
  const breaks = Array.from({ length: kIndentLevelsMax + 1 }, (_, level) => '\n' + '  '.repeat(level));
  const parts = [];
  let room = kIndentTotalMax;
  let depth = 0;
  let previous = ''; // the last character that is not white space
  let copied = 0; // the text before this position is in `parts`
  for (let at = 0; at < text.length;) {
    const character = text[at];
    if (character <= ' ') {
      if (copied < at) parts.push(text.slice(copied, at));
      copied = ++at;
      continue;
    }
    const was_opened = previous === '{' || previous === '[';
    const closes = character === '}' || character === ']';
    let gap = '';
    if (depth <= kIndentLevelsMax && room > 0) {
      if (previous === ':') gap = ' ';
      else if (previous === ',' || was_opened !== closes) gap = breaks[Math.max(0, closes ? depth - 1 : depth)];
    }
    if (gap) {
      parts.push(text.slice(copied, at), gap);
      copied = at;
      room -= gap.length;
    }
    if (closes) --depth;
    else if (character === '{' || character === '[') ++depth;
    previous = character;
    at = character === '"' ? end_of_string(text, at) : at + 1;
  }
  parts.push(text.slice(copied));
  return parts.join('');
}

// --- hexadecimal ---

/**
 * @param {Uint8Array} out
 * @param {number} at
 * @param {number} value
 * @param {number} digits
 */
function write_hex(out, at, value, digits) {
  for (let place = 0; place < digits; ++place) out[at + digits - 1 - place] = kDigits[(value >>> (4 * place)) & 15];
}

/**
 * Rows like this:
 *   000010  6b 38 73 00  0a 09 0a 02  k8s·····
 * @param {Bytes} bytes
 * @param {number} row_bytes
 */
function hex_dump(bytes, row_bytes) {
  const offset_digits = Math.max(6, bytes.length.toString(16).length);
  const codes_column = offset_digits + 2;
  const text_column = codes_column + 3 * row_bytes + 2;
  const width = text_column + row_bytes + 1;
  const out = new Uint8Array(Math.ceil(bytes.length / row_bytes) * width).fill(kSpace);
  let end = 0;
  for (let at = 0; at < bytes.length; ++at) {
    const column = at % row_bytes;
    const row = ((at - column) / row_bytes) * width;
    const code = bytes.charCodeAt(at);
    if (column === 0) {
      write_hex(out, row, at, offset_digits);
      out[row + width - 1] = kNewline;
    }
    write_hex(out, row + codes_column + 3 * column + (column < row_bytes / 2 ? 0 : 1), code, 2);
    out[row + text_column + column] = code >= 0x20 && code < 0x7f ? code : kMiddleDot;
    end = row + text_column + column + 1;
  }
  return from_array(out.subarray(0, end));
}

/**
 * Only the digits, in rows.
 * @param {Bytes} bytes
 */
function to_hex(bytes) {
  const out = new Uint8Array(3 * bytes.length);
  for (let at = 0; at < bytes.length; ++at) {
    write_hex(out, 3 * at, bytes.charCodeAt(at), 2);
    out[3 * at + 2] = at % kRowBytes === kRowBytes - 1 ? kNewline : kSpace;
  }
  return from_array(out.subarray(0, -1));
}

/**
 * @param {string} text
 * @returns {Bytes}
 */
function from_hex(text) {
  const problem = new Error('The value must be pairs of hexadecimal digits.');
  if (/[^0-9a-fA-F\s]/.test(text)) throw problem;
  const out = new Uint8Array(Math.ceil(text.length / 2));
  let digits = 0;
  for (let at = 0; at < text.length; ++at) {
    const code = text.charCodeAt(at) | 0x20; // in lower case
    if (code < 0x30 || code > 0x66) continue;
    out[digits >> 1] = (out[digits >> 1] << 4) | (code <= 0x39 ? code - 0x30 : code - 0x61 + 10);
    ++digits;
  }
  if (digits % 2 !== 0) throw problem;
  return from_array(out.subarray(0, digits / 2));
}

// --- forms ---

/**
 * The forms that fit a value, the best first.
 * @param {Bytes} bytes
 * @param {number} hex_row_bytes
 * @returns {[string, () => string][]} the name of each, and a function that makes its text
 */
export function forms_of(bytes, hex_row_bytes = kRowBytes) {
  /** @type {[string, () => string][]} */
  const forms = [];
  const object = read_object(bytes);
  const text = to_text(bytes);
  if (object) forms.push([kKubernetesForm, () => object_text(object)]);
  if (text !== null && json_error(bytes) === '') forms.push(['JSON', () => indent_json(text)]);
  if (text !== null && is_printable(text)) forms.push(['Text', () => text]);
  forms.push(['Hex', () => hex_dump(bytes, hex_row_bytes)]);
  return forms;
}

/**
 * Cuts a text into parts: after a line if one ends in the second half of a part, and never inside a character.
 * @param {string} text
 * @param {number} length_max at least 2
 */
export function split_text(text, length_max) {
  const parts = [];
  for (let begin = 0; begin < text.length;) {
    let part = text.slice(begin, begin + length_max);
    if (begin + part.length < text.length) {
      const lines_length = part.lastIndexOf('\n') + 1;
      part = lines_length > length_max / 2 ? part.slice(0, lines_length) : part.replace(/[\ud800-\udbff]$/, '');
    }
    parts.push(part);
    begin += part.length;
  }
  return parts;
}

/**
 * A value as the text of an editor. A textarea turns every line ending into LF, so CRLF is restored on saving, and a value
 * with mixed endings is edited as hexadecimal, like a binary one.
 * @param {Bytes} bytes
 * @returns {{text: string, hex: boolean, bytes: (edited: string) => Bytes}} `bytes` throws if the text is not valid
 */
export function editable(bytes) {
  const text = to_text(bytes);
  const has_crlf = bytes.includes('\r');
  if (text === null || !is_printable(text) || (has_crlf && /\r(?!\n)|(?<!\r)\n/.test(text))) {
    return { text: to_hex(bytes), hex: true, bytes: from_hex };
  }
  if (!has_crlf) return { text, hex: false, bytes: from_text };
  return { text: text.replaceAll('\r\n', '\n'), hex: false, bytes: (edited) => from_text(edited.replaceAll('\n', '\r\n')) };
}
