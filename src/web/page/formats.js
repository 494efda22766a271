// Numbers, sizes, times and IDs as text.

/** @typedef {number | string | undefined} Integer The JSON API sends 64-bit numbers as strings, and omits 0. */

const kUnitSeconds = { d: 86400, h: 3600, min: 60, s: 1 };

/** @param {Integer} value */
export const number = (value) => Number(value || 0).toLocaleString('en');

/**
 * As in "1 key" and "2,000 keys".
 * @param {Integer} value
 * @param {string} noun
 */
export const count = (value, noun) => `${number(value)} ${noun}${Number(value) === 1 ? '' : 's'}`;

/** @param {Integer} bytes */
export function size(bytes) {
  const units = ['B', 'kB', 'MB', 'GB', 'TB'];
  let value = Number(bytes || 0);
  let unit = 0;
  while (Math.round(value) >= 1000 && unit < units.length - 1) {
    value /= 1000;
    ++unit;
  }
  const decimals = unit > 0 && value < 9.95 ? 1 : 0;
  return `${value.toFixed(decimals)}\u00a0${units[unit]}`;
}

/**
 * The ID of a member or lease as etcdctl prints it: its 64 bits in hexadecimal, also if the API's number is negative.
 * @param {Integer} decimal
 */
export const id_text = (decimal) => BigInt.asUintN(64, BigInt(decimal || 0)).toString(16);

/**
 * etcdctl pads the ID of a lease with zeros.
 * @param {Integer} decimal
 */
export const lease_text = (decimal) => id_text(decimal).padStart(16, '0');

/**
 * Local time, as in 2030-01-31 23:59:59.
 * @param {Integer} unix_ms
 */
export const time_text = (unix_ms) => new Date(Number(unix_ms)).toLocaleString('sv');

/**
 * The two largest units, as in "3 h 20 min".
 * @param {Integer} seconds
 */
export function duration(seconds) {
  const parts = [];
  let rest = Number(seconds || 0);
  for (const [name, unit] of Object.entries(kUnitSeconds)) {
    if (rest >= unit) parts.push(`${Math.floor(rest / unit)} ${name}`);
    rest %= unit;
  }
  return parts.slice(0, 2).join(' ') || '0 s';
}
