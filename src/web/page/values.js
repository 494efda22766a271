// Renders a value as text, JSON, hexadecimal or a Kubernetes object. Kubernetes stores protobuf, which has only field numbers;
// the common fields are named here, and the others are shown by number.
import { from_text, hex2, to_text } from './bytes.js';

// Type -> its fields as number:name[:type]. "[]" marks a list. Built-in types are "map" (of strings), "time" and "text".
const kFields = {
  Object: '1:metadata:Meta 2:spec 3:status',
  Meta:
    '1:name 2:generateName 3:namespace 4:selfLink 5:uid 6:resourceVersion 7:generation 8:creationTimestamp:time ' +
    '9:deletionTimestamp:time 10:deletionGracePeriodSeconds 11:labels:map 12:annotations:map 13:ownerReferences[]:Owner ' +
    '14:finalizers[] 17:managedFields[]:Managed',
  Owner: '1:kind 3:name 4:uid 5:apiVersion 6:controller 7:blockOwnerDeletion',
  Managed: '1:manager 2:operation 3:apiVersion 4:time:time 6:fieldsType 7:fieldsV1:Raw 8:subresource',
  Raw: '1:raw:text',
  ConfigMap: '1:metadata:Meta 2:data:map 3:binaryData:map 4:immutable',
  Secret: '1:metadata:Meta 2:data:map 3:type 4:stringData:map 5:immutable',
  ServiceAccount: '1:metadata:Meta 2:secrets[] 3:imagePullSecrets[] 4:automountServiceAccountToken',
  Namespace: '1:metadata:Meta 2:spec:NamespaceSpec 3:status:NamespaceStatus',
  NamespaceSpec: '1:finalizers[]',
  NamespaceStatus: '1:phase 2:conditions[]',
  Pod: '1:metadata:Meta 2:spec:PodSpec 3:status:PodStatus',
  PodSpec:
    '1:volumes[]:Volume 2:containers[]:Container 3:restartPolicy 4:terminationGracePeriodSeconds 5:activeDeadlineSeconds ' +
    '6:dnsPolicy 7:nodeSelector:map 8:serviceAccountName 9:serviceAccount 10:nodeName 11:hostNetwork 12:hostPID 13:hostIPC ' +
    '14:securityContext 15:imagePullSecrets[] 16:hostname 17:subdomain 18:affinity 19:schedulerName ' +
    '20:initContainers[]:Container ' +
    '21:automountServiceAccountToken 22:tolerations[]:Toleration 23:hostAliases[] 24:priorityClassName 25:priority ' +
    '30:enableServiceLinks 31:preemptionPolicy',
  Volume: '1:name 2:source',
  Toleration: '1:key 2:operator 3:value 4:effect 5:tolerationSeconds',
  Container:
    '1:name 2:image 3:command[] 4:args[] 5:workingDir 6:ports[]:Port 7:env[]:Env 8:resources 9:volumeMounts[]:Mount ' +
    '10:livenessProbe 11:readinessProbe 12:lifecycle 13:terminationMessagePath 14:imagePullPolicy 15:securityContext ' +
    '16:stdin ' +
    '17:stdinOnce 18:tty 19:envFrom[] 20:terminationMessagePolicy 21:volumeDevices[] 22:startupProbe',
  Port: '1:name 2:hostPort 3:containerPort 4:protocol 5:hostIP',
  Env: '1:name 2:value 3:valueFrom',
  Mount: '1:name 2:readOnly 3:mountPath 4:subPath 5:mountPropagation',
  PodStatus:
    '1:phase 2:conditions[]:Condition 3:message 4:reason 5:hostIP 6:podIP 7:startTime:time ' +
    '8:containerStatuses[]:ContainerStatus 9:qosClass 10:initContainerStatuses[]:ContainerStatus ' +
    '11:nominatedNodeName 12:podIPs[]',
  Condition: '1:type 2:status 3:lastProbeTime:time 4:lastTransitionTime:time 5:reason 6:message',
  ContainerStatus: '1:name 2:state 3:lastState 4:ready 5:restartCount 6:image 7:imageID 8:containerID 9:started',
  Deployment: '1:metadata:Meta 2:spec:DeploymentSpec 3:status:DeploymentStatus',
  DeploymentSpec:
    '1:replicas 2:selector:Selector 3:template:Template 4:strategy 5:minReadySeconds 6:revisionHistoryLimit ' +
    '7:paused 9:progressDeadlineSeconds',
  DeploymentStatus:
    '1:observedGeneration 2:replicas 3:updatedReplicas 4:availableReplicas 5:unavailableReplicas 6:conditions[] ' +
    '7:readyReplicas 8:collisionCount',
  ReplicaSet: '1:metadata:Meta 2:spec:ReplicaSetSpec 3:status',
  ReplicaSetSpec: '1:replicas 2:selector:Selector 3:template:Template 4:minReadySeconds',
  Selector: '1:matchLabels:map 2:matchExpressions[]',
  Template: '1:metadata:Meta 2:spec:PodSpec',
  Service: '1:metadata:Meta 2:spec:ServiceSpec 3:status',
  ServiceSpec:
    '1:ports[]:ServicePort 2:selector:map 3:clusterIP 4:type 5:externalIPs[] 7:sessionAffinity 8:loadBalancerIP ' +
    '9:loadBalancerSourceRanges[] 10:externalName 11:externalTrafficPolicy 17:ipFamilyPolicy 18:clusterIPs[] 19:ipFamilies[] ' +
    '22:internalTrafficPolicy',
  ServicePort: '1:name 2:protocol 3:port 4:targetPort 5:nodePort 6:appProtocol',
  Lease: '1:metadata:Meta 2:spec:LeaseSpec',
  LeaseSpec: '1:holderIdentity 2:leaseDurationSeconds 3:acquireTime:time 4:renewTime:time 5:leaseTransitions',
};

function fields_of(type) {
  const out = {};
  for (const word of (kFields[type] || '').split(' ').filter(Boolean)) {
    const [number, name, kind] = word.split(':');
    out[number] = { name, kind };
  }
  return out;
}

// [[field number, value]...], where a value is a BigInt or bytes; null if it is not a protobuf message.
function read_message(bytes) {
  const out = [];
  let at = 0;
  const varint = () => {
    let value = 0n;
    for (let shift = 0n; shift < 70n; shift += 7n) {
      if (at >= bytes.length) return null;
      const byte = bytes.charCodeAt(at++);
      value |= BigInt(byte & 0x7f) << shift;
      if (byte < 0x80) return value;
    }
    return null;
  };
  while (at < bytes.length) {
    const tag = varint();
    if (tag === null || tag >> 3n === 0n || tag >> 3n > 500n) return null;
    const kind = Number(tag & 7n);
    let value;
    if (kind === 0) value = varint();
    else if (kind === 2 || kind === 1 || kind === 5) {
      const size = kind === 1 ? 8n : kind === 5 ? 4n : varint();
      if (size === null || BigInt(at) + size > BigInt(bytes.length)) return null;
      value = bytes.slice(at, (at += Number(size)));
    } else return null;
    if (value === null) return null;
    out.push([Number(tag >> 3n), value]);
  }
  return out;
}

const printable = (text) => text !== null && !/[\x00-\x08\x0b\x0c\x0e-\x1f\x7f-\x9f]/.test(text);

function plain_value(bytes) {
  const text = to_text(bytes);
  if (printable(text)) return text;
  return { base64: btoa(bytes) };
}

function read_value(value, kind, depth) {
  if (typeof value === 'bigint')
    return Number.isSafeInteger(Number(value)) ? Number(value) : BigInt.asIntN(64, value).toString();
  if (kind === 'time') {
    const seconds = (read_message(value) || []).find(([field]) => field === 1);
    return seconds && typeof seconds[1] === 'bigint' ? new Date(Number(seconds[1]) * 1000).toISOString() : null;
  }
  if (kind === 'text' || depth > 30) return plain_value(value);
  const message = read_message(value);
  if (kind) return message ? read_fields(message, kind, depth) : plain_value(value);
  // The type is unknown: prefer text if it is printable.
  if (printable(to_text(value)) || !message || message.length === 0) return plain_value(value);
  return read_fields(message, '', depth);
}

function read_fields(message, type, depth) {
  const known = fields_of(type),
    out = {};
  for (const [field, value] of message) {
    const { name: full, kind } = known[field] || { name: 'field ' + field };
    const name = full.replace('[]', '');
    if (kind === 'map') {
      const pair = read_message(value) || [];
      const part = (wanted) => plain_value(pair.find(([number]) => number === wanted)?.[1] || '');
      (out[name] ||= {})[part(1)] = part(2);
      continue;
    }
    const read = read_value(value, kind, depth + 1);
    if (!(name in out)) out[name] = name === full ? read : [read];
    else if (Array.isArray(out[name])) out[name].push(read);
    else out[name] = [out[name], read];
  }
  return out;
}

const kKubernetes = 'k8s\0';

// YAML-like text; null if the bytes are not a Kubernetes object.
function kubernetes(bytes) {
  if (!bytes.startsWith(kKubernetes)) return null;
  const unknown = Object.fromEntries(read_message(bytes.slice(kKubernetes.length)) || []);
  const type = Object.fromEntries(read_message(unknown[1] || '') || []);
  const message = read_message(unknown[2] || '');
  if (!message) return null;
  const kind = to_text(type[2] || '') || '';
  const fields = read_fields(message, kind in kFields ? kind : 'Object', 0);
  return outline({ apiVersion: to_text(type[1] || ''), kind, ...fields }, '');
}

function outline(value, indent) {
  let out = '';
  const put = (begin, inner) => {
    if (
      begin.endsWith('-') &&
      inner !== null &&
      typeof inner === 'object' &&
      !Array.isArray(inner) &&
      Object.keys(inner).length
    ) {
      out += `${begin} ${outline(inner, indent + '  ').trimStart()}`;
    } else if (inner === null || typeof inner !== 'object') {
      const text = String(inner);
      out += !text.includes('\n')
        ? `${begin} ${text}\n`
        : `${begin} |\n` +
          text
            .replace(/\n$/, '')
            .split('\n')
            .map((line) => `${indent}  ${line}\n`)
            .join('');
    } else if (Object.keys(inner).length === 0) {
      out += `${begin} {}\n`;
    } else {
      out += `${begin}\n${outline(inner, indent + '  ')}`;
    }
  };
  if (Array.isArray(value)) value.forEach((inner) => put(indent + '-', inner));
  else for (const [name, inner] of Object.entries(value)) put(`${indent}${name}:`, inner);
  return out;
}

// Null if the bytes do not look like a JSON object or array, "" if they are valid JSON, or else the parser's error.
export function json_error(bytes) {
  const text = to_text(bytes);
  if (text === null || !/^\s*[[{]/.test(text)) return null;
  try {
    JSON.parse(text);
    return '';
  } catch (error) {
    return error.message;
  }
}

// Changes only white space, so numbers keep their digits and fields their order.
export function indent_json(text) {
  let out = '',
    depth = 0,
    quoted = false;
  const line = () => '\n' + '  '.repeat(depth);
  for (let i = 0; i < text.length; ++i) {
    const c = text[i];
    if (quoted) {
      out += c;
      if (c === '\\') out += text[++i];
      else if (c === '"') quoted = false;
    } else if (c === '"') {
      quoted = true;
      out += c;
    } else if (c === '{' || c === '[') {
      const close = /^\s*[}\]]/.exec(text.slice(i + 1, i + 100));
      if (close) {
        out += c + close[0].trim();
        i += close[0].length;
      } else {
        ++depth;
        out += c + line();
      }
    } else if (c === '}' || c === ']') {
      --depth;
      out += line() + c;
    } else if (c === ',') out += c + line();
    else if (c === ':') out += ': ';
    else if (!/\s/.test(c)) out += c;
  }
  return out;
}

function hex(bytes) {
  const lines = [];
  for (let at = 0; at < bytes.length; at += 16) {
    const row = bytes.slice(at, at + 16);
    const codes = [...row].map(hex2);
    const left = codes.slice(0, 8).join(' '),
      right = codes.slice(8).join(' ');
    lines.push(`${at.toString(16).padStart(6, '0')}  ${`${left}  ${right}`.padEnd(48)}  ${row.replace(/[^\x20-\x7e]/g, '·')}`);
  }
  return lines.join('\n');
}

// The forms that fit a value, the best first: [[name, () => text]...].
export function forms_of(bytes) {
  const out = [],
    text = to_text(bytes);
  const object = kubernetes(bytes);
  if (object !== null) out.push(['Kubernetes', () => object]);
  if (json_error(bytes) === '') out.push(['JSON', () => indent_json(text)]);
  if (printable(text)) out.push(['Text', () => text]);
  out.push(['Hex', () => hex(bytes)]);
  return out;
}

// --- editing ---

// A textarea normalizes line endings, so CRLF is restored on saving. Binary values are edited as hexadecimal.
export function editable(bytes) {
  const text = to_text(bytes);
  const windows = text !== null && text.includes('\r');
  if (!printable(text) || (windows && text.replaceAll('\r\n', '').match(/[\r\n]/))) {
    return {
      text: [...bytes]
        .map(hex2)
        .join(' ')
        .replace(/(.{47}) /g, '$1\n'),
      hex: true,
      bytes: bytes_from_hex,
    };
  }
  const encode = (edited) => from_text(windows ? edited.replaceAll('\n', '\r\n') : edited);
  return { text: windows ? text.replaceAll('\r\n', '\n') : text, hex: false, bytes: encode };
}

function bytes_from_hex(text) {
  const digits = text.replace(/\s+/g, '');
  if (digits.length % 2 || /[^0-9a-f]/i.test(digits)) throw new Error('The value must be pairs of hexadecimal digits.');
  return digits.replace(/../g, (pair) => String.fromCharCode(parseInt(pair, 16)));
}
