// Why a call failed. Pages choose by `kind`, and show `message`.

/**
 * @typedef {'unreachable' | 'timeout' | 'starting' | 'no_quorum' | 'learner' | 'login' | 'wrong_password' | 'denied' |
 *   'unknown_user' | 'compacted' | 'future_revision' | 'no_space' | 'too_large' | 'unknown_lease' | 'user_exists' |
 *   'role_exists' | 'unknown_role' | 'needs_root' | 'busy' | 'other'} ErrorKind
 */

// etcd's protocol gives many errors the same gRPC code, and identifies each by its exact text, as its own client does.
/** @type {[RegExp, ErrorKind][]} */
const kKinds = [
  [/^etcdserver: no leader$/, 'no_quorum'],
  [/^etcdserver: rpc not supported for learner$/, 'learner'],
  [/^etcdserver: (request timed out|leader changed)/, 'timeout'],
  [/^context deadline exceeded$/, 'timeout'],
  [/^etcdserver: too many requests$/, 'busy'],
  [/^etcdserver: server stopped$/, 'unreachable'],
  [/^etcdserver: (user name is empty|invalid auth token|revision of auth store is old)$/, 'login'],
  [/^etcdserver: authentication failed/, 'wrong_password'],
  [/^etcdserver: permission denied$/, 'denied'],
  [/^etcdserver: user name not found$/, 'unknown_user'],
  [/^etcdserver: user name already exists$/, 'user_exists'],
  [/^etcdserver: role name not found$/, 'unknown_role'],
  [/^etcdserver: role name already exists$/, 'role_exists'],
  [/^etcdserver: invalid auth management$/, 'needs_root'],
  [/^etcdserver: mvcc: required revision has been compacted$/, 'compacted'],
  [/^etcdserver: mvcc: required revision is a future revision$/, 'future_revision'],
  [/^etcdserver: (mvcc: database space exceeded|no space)$/, 'no_space'],
  [/^etcdserver: (request is too large|too many operations in txn request)$|message larger than max/, 'too_large'],
  [/^etcdserver: requested lease not found$/, 'unknown_lease'],
];

/** @type {Record<ErrorKind, string>} */
const kSentences = {
  unreachable: 'The member does not answer.',
  timeout: 'The member did not answer in time.',
  starting: 'This member does not serve clients yet.',
  no_quorum: 'This member cannot reach a quorum.',
  learner: 'This member is a learner, which takes no writes or logins.',
  login: 'Log in again.',
  wrong_password: 'Wrong user name or password.',
  denied: 'You do not have the permission for this.',
  unknown_user: 'There is no such user.',
  user_exists: 'A user with this name exists already.',
  unknown_role: 'There is no such role.',
  role_exists: 'A role with this name exists already.',
  needs_root: 'While authentication is on, the user root and its role root must stay.',
  compacted: 'That revision has been compacted.',
  future_revision: 'That revision does not exist yet.',
  no_space: 'The store is full. Raise its quota or, if nothing is left to undo, compact its history.',
  too_large: 'The request is larger than the member accepts.',
  unknown_lease: 'The lease has expired or was revoked.',
  busy: 'The member has too many requests at the moment.',
  other: 'The request failed.',
};

export class ApiError extends Error {
  /**
   * @param {ErrorKind} kind
   * @param {string} [message] instead of the kind's own sentence
   */
  constructor(kind, message = kSentences[kind]) {
    super(message);
    this.kind = kind;
    /** The request may have taken effect, or may still do so. */
    this.outcome_unknown = kind === 'unreachable' || kind === 'timeout';
  }
}

/** A write that has had no answer. That stays worth knowing when the member has recovered. */
export class UnansweredWrite extends ApiError {
  /**
   * @param {ApiError} cause
   * @param {string} doubt
   */
  constructor(cause, doubt = 'The write may still take effect.') {
    super(cause.kind, `${cause.message} ${doubt}`);
  }
}

/** Work that has ended after some of its writes. That stays worth knowing too. */
export class PartialWrite extends Error {}

/**
 * The error for the reason why a member's process runs and does not serve.
 * @param {string} reason
 */
export function starting_error(reason) {
  const text = reason.replace(/^etcdserver: /, '');
  return new ApiError('starting', `${text.charAt(0).toUpperCase()}${text.slice(1)}.`);
}

/**
 * The error for a member's answer.
 * @param {string | undefined} text
 * @param {number} [status] of HTTP
 */
export function error_for(text, status) {
  const kind = kKinds.find(([pattern]) => pattern.test(text ?? ''))?.[1];
  if (kind) return new ApiError(kind);
  // A proxy in front of the member sends these, and may have passed the request on.
  if (!text && (status === 502 || status === 504)) return new ApiError('unreachable');
  return new ApiError('other', text?.replace(/^etcdserver: /, '') || `The member answered with HTTP status ${status}.`);
}

/**
 * @param {unknown} error
 * @param {ErrorKind[]} kinds
 */
export const is_kind = (error, ...kinds) => error instanceof ApiError && kinds.includes(error.kind);

/**
 * Whether only the member's own copy can be read.
 * @param {unknown} error
 */
export const lacks_quorum = (error) => is_kind(error, 'no_quorum', 'learner', 'timeout');

/**
 * Whether the page itself has ended the call.
 * @param {unknown} error
 */
export const is_abort = (error) => error instanceof DOMException && error.name === 'AbortError';
