// test/e2e/interop/interop_kubernetes_view.py checks every kind against Kubernetes' own encodings.
import assert from 'node:assert/strict';
import test from 'node:test';

import { object_text, read_object } from '../../../src/web/page/kubernetes.js';
import { kFields } from '../../../src/web/page/kubernetes_fields.js';
import { for_seeds } from './random.mjs';

const kUid = '01234567-89ab-cdef-0123-456789abcdef';

function varint(number) {
  const value = BigInt.asUintN(64, BigInt(number));
  if (value < 128n) return String.fromCharCode(Number(value));
  return String.fromCharCode(Number(value % 128n) + 128) + varint(value / 128n);
}

/** One field of a message: an integer, or the concatenation of byte strings. */
function field(number, ...content) {
  if (typeof content[0] === 'number') return varint(number * 8) + varint(content[0]);
  return varint(number * 8 + 2) + varint(content.join('').length) + content.join('');
}

const encode = (api_version, kind, body) => 'k8s\0' + field(1, field(1, api_version), field(2, kind)) + field(2, body);

/** The text without the lines of the API version and kind. */
const view = (api_version, kind, ...fields) =>
  object_text(read_object(encode(api_version, kind, fields.join('')))).split('\n').slice(2, -1);

test('the same number has the name that the kind gives it', () => {
  assert.deepEqual(view('v1', 'Event', field(3, 'BackOff')), ['reason: BackOff']);
  assert.deepEqual(view('rbac.authorization.k8s.io/v1', 'RoleBinding', field(3, field(3, 'view'))), ['roleRef:', '  name: view']);
  assert.deepEqual(view('storage.k8s.io/v1', 'StorageClass', field(2, 'local')), ['provisioner: local']);
});

test('other kinds, groups and versions have no names', () => {
  for (const [api_version, kind] of [
    ['v1', 'Thing'], ['example.com/v1', 'Pod'], ['v9', 'Pod'], ['v1', 'constructor'], ['constructor', 'name'],
  ]) {
    assert.deepEqual(view(api_version, kind, field(1, 'a'), field(3, 'BackOff')), ['field 1: a', 'field 3: BackOff']);
  }
  assert.deepEqual(view('example.com/v1', 'Thing', field(1, field(1, 'a'), field(5, kUid))),
    ['metadata:', '  name: a', `  uid: ${kUid}`]);
});

test('a length byte is never shown as text', () => {
  for (let length = 1; length < 140; ++length) {
    const name = 'n'.repeat(length);
    assert.deepEqual(view('v1', 'Pod', field(2, field(1, field(1, name), field(2, field(6, field(1, name)))))),
      ['spec:', '  volumes:', `    - name: ${name}`, '      secret:', `        secretName: ${name}`]);
    assert.deepEqual(view('v1', 'Pod', field(99, field(1, name))), ['field 99:', `  field 1: ${name}`]);
  }
});

test('values', () => {
  const meta = (...fields) => view('v1', 'Pod', field(1, ...fields)).slice(1).map((line) => line.slice(2));
  const label = (value) => meta(field(11, field(1, '__proto__'), field(2, value))).slice(1).map((line) => line.slice(2));
  for (const [found, wanted] of [
    [meta(field(1, 'a'), field(2, ''), field(7, 0), field(10, 0)), ['name: a', 'deletionGracePeriodSeconds: 0']],
    [meta(field(7, -1)), ['generation: -1']],
    [meta(field(8, field(1, 86400))), ['creationTimestamp: 1970-01-02T00:00:00Z']],
    [meta(field(8, field(1, 2 ** 60))), ['creationTimestamp:', '  field 1: 1152921504606846976']],
    [meta(field(1, 5), field(11, 6)), ['field 1: 5', 'field 11: 6']],
    [meta(field(99, 'hi'), field(99, '')), ['field 99:', '  - hi', '  - ""']],
    [label('true'), ['__proto__: "true"']],
    [label('a\nb\n'), ['__proto__: |', '  a', '  b']],
    [label('a\nb'), ['__proto__: |-', '  a', '  b']],
    [label('a\0\x7f'), ['__proto__: "a\\u0000\\u007f"']],
    [label('\xff'), ['__proto__:', '  base64: /w==']],
  ]) {
    assert.deepEqual(found, wanted);
  }
});

test('every type that the table names is in it', () => {
  for (const [api_version, messages] of Object.entries(kFields)) {
    for (const [, owner, name] of Object.values(messages).join(' ').matchAll(/\d:[^:\s]*:(?:(\S+)\.)?([A-Z]\w*)/g)) {
      assert.equal(typeof kFields[owner ?? api_version][name], 'string', name);
    }
  }
});

test('damaged objects are shown or refused, and never throw', () => for_seeds((random) => {
  const noise = (depth) => random.list(4, () => {
    const number = 1 + random.below(12);
    return field(number, depth > 0 && random.below(3) ? noise(depth - 1) : random.pick([random.below(1e9), random.bytes(6)]));
  }).join('');
  const bytes = encode('v1', random.pick(['Pod', 'Secret', 'Node', 'Thing']), noise(5));
  assert.match(object_text(read_object(bytes)), /^apiVersion: v1\n/);
  assert.equal(read_object(bytes.slice(0, -1)), null);
}));

test('deep nesting, many lines and many fields are bounded', () => {
  let deep = 'x';
  for (let level = 0; level < 20000; ++level) deep = varint(10) + varint(deep.length) + deep;
  assert.ok(view('v1', 'Thing', deep).length < 30);
  assert.equal(view('v1', 'ConfigMap', field(2, field(1, 'a'), field(2, '\n'.repeat(1e6)))).length, 2);
  assert.equal(read_object(encode('v1', 'Thing', field(1, 1).repeat(5e6))), null);
});
