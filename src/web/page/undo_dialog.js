// The dialog of one undo: its preview, its progress, and whatever it has left undone.
import { user_signal } from './api.js';
import { bytes_of } from './bytes.js';
import { armed, button, buttons, el, h, name_of, notify, quiet, redraw, warning } from './dom.js';
import { is_kind } from './errors.js';
import { count, number } from './formats.js';
import { apply_undo, preview_undo } from './undo_calls.js';

/** @typedef {import('./api.js').Message} Message */
/** @typedef {import('./dom.js').ChildList} ChildList */
/** @typedef {import('./undo_calls.js').KeySample} KeySample */
/** @typedef {{prefix: string, is_folder: boolean, count: number}} Deleted What a notice names: a folder's keys, or one key. */

// Both by the name of the sample in the member's report.
const kPlanned = { create: 'Brings back', change: 'Resets the value of', delete: 'Deletes' };
const kSkipped = {
  written_since: 'Written or deleted again since',
  lease_ended: 'The lease has ended',
  denied: 'No permission to write',
  too_large: 'Too large for a guarded write; read the value with etcdctl get --rev',
};
const kLeaseWarning = 'Without a lease, a key never expires. That can block a lock or announce a service that is gone.';

// --- texts ---

/** @param {KeySample} keys */
export function sample_list(keys) {
  const unnamed = keys.count - keys.names.length;
  return el('ul', 'bare sample', keys.names.map((name) => el('li', 'code', name_of(bytes_of(name)))),
    unnamed > 0 && keys.names.length > 0 && el('li', 'about', `and ${number(unnamed)} more`));
}

/**
 * @param {Message} report
 * @param {Record<string, string>} samples
 */
const sum_of = (report, samples) => Object.keys(samples).reduce((sum, name) => sum + report[name].count, 0);

/** @param {Message} plan */
const total_of = (plan) => sum_of(plan, kPlanned) + sum_of(plan, kSkipped) + plan.unchanged;

/**
 * @param {Message} report
 * @param {Record<string, string>} samples
 * @param {(label: string, keys: string) => string} sentence
 */
function sample_lists(report, samples, sentence) {
  const present = Object.entries(samples).filter(([name]) => report[name].count > 0);
  return present.map(([name, label]) =>
    [el('p', '', sentence(label, count(report[name].count, 'key'))), sample_list(report[name])]);
}

/** @param {Message} report */
const unchanged_text = (report) =>
  (report.unchanged > 0 ? `${count(report.unchanged, 'key')} ${report.unchanged === 1 ? 'is' : 'are'} as before already.` : '');

/** @param {Message} report */
const scope_note = (report) => !report.covers_all && quiet('This covers only the keys that you may read.');

/**
 * @param {Message} report
 * @param {boolean} drops_ended_leases
 */
function outcome_text(report, drops_ended_leases) {
  const sentences = [
    report.restored + report.removed === 0 && 'There was nothing to change.',
    report.restored > 0 && `Restored ${count(report.restored, 'key')}.`,
    report.restored > 0 && drops_ended_leases && 'Those whose lease had ended are now permanent.',
    report.removed > 0 && `Deleted ${count(report.removed, 'key')} that the revision had created.`,
    unchanged_text(report),
  ];
  return sentences.filter(Boolean).join(' ');
}

/**
 * @param {Error} error
 * @param {number} revision
 */
function failure_text(error, revision) {
  if (is_kind(error, 'compacted')) {
    return `The old values have been compacted. If the cluster has a backup, "etcdctl undo ${revision}" reads them from there.`;
  }
  // The usual advice, a compaction, would erase what is to be restored.
  if (is_kind(error, 'no_space')) return 'The store is full. Raise its quota; a compaction would erase the old values.';
  if (is_kind(error, 'denied')) return 'An undo needs the permission to read and write the keys.';
  return is_kind(error, 'other') ? `The member refused: ${error.message.replace(/\.$/, '')}.` : error.message;
}

/**
 * What the attempts of an undo that has failed have done. Several writes are in flight, so a count is a lower bound.
 * @param {number} changed
 * @param {boolean} is_uncertain
 */
function extent_text(changed, is_uncertain) {
  if (changed > 0) return `The undo is partly done: at least ${count(changed, 'key')} ${changed === 1 ? 'is' : 'are'} as before.`;
  return is_uncertain ? 'Some or all keys may be back.' : 'Nothing was changed.';
}

/**
 * After a restore or a wipe of the cluster, the number of a revision can belong to another write.
 * @param {Message} plan
 * @param {Deleted} deleted
 */
function is_plan_for(plan, { prefix, is_folder, count: keys }) {
  const names = ['create', ...Object.keys(kSkipped)].flatMap((sample) => plan[sample].names.map(bytes_of));
  const is_named = (/** @type {string} */ name) => (is_folder ? name.startsWith(prefix) : name === prefix);
  const has_all = plan.covers_all ? total_of(plan) === keys : total_of(plan) <= keys;
  return plan.change.count + plan.delete.count === 0 && has_all && names.every(is_named);
}

/**
 * Whether a plan writes only keys that an earlier one has shown, as far as the samples tell. Keys drop out of a plan when they
 * are written or undone. Others appear if a restore has given the revision to another write.
 * @param {Message} plan
 * @param {Message} shown
 * @param {boolean} drops_ended_leases
 */
function is_within(plan, shown, drops_ended_leases) {
  const samples = [...Object.keys(kPlanned), ...(drops_ended_leases ? ['lease_ended'] : [])];
  return total_of(plan) === total_of(shown) && samples.every((sample) => {
    const [now, before] = /** @type {KeySample[]} */ ([plan[sample], shown[sample]]);
    const added = now.names.filter((name) => !before.names.includes(name)).length;
    // Only a key that has dropped out makes room in a sample for one that had no name in it.
    return now.count <= before.count && added <= Math.min(before.count - now.count, before.count - before.names.length);
  });
}

// --- the dialog ---

export class UndoDialog {
  /**
   * @param {number} revision
   * @param {string} prefix of the keys that are covered
   * @param {Deleted} [deleted] the revision must still be this deletion
   */
  constructor(revision, prefix, deleted) {
    this.revision = revision;
    this.deleted = deleted;
    this.prefix = prefix;
    /** @type {Message | null} */
    this.shown = null; // the plan that the user has seen last
    this.title = `Undo revision ${revision}`;
    this.closing = new AbortController();
    this.user = user_signal();
    this.is_writing = false;
    this.changed = 0; // keys, by all attempts
    this.has_lost_answer = false;
    this.element = h('dialog', { class: 'undo', tabindex: '-1', 'aria-label': this.title, onclose: () => this.on_close() });
    document.body.append(this.element);
    this.element.showModal();
  }

  on_close() {
    this.element.remove();
    this.closing.abort();
    if (!this.is_writing || this.user.aborted) return;
    const offer = { label: 'Review', run: () => void new UndoDialog(this.revision, this.prefix, this.deleted).preview() };
    notify(`The undo of revision ${this.revision} was stopped. Some or all keys may be back.`, { kind: 'bad', offer });
  }

  /**
   * @param {ChildList} content
   * @param {HTMLButtonElement | false} main_button
   * @param {string} close_label
   */
  draw(content, main_button, close_label) {
    const close = button(close_label, () => this.element.close());
    redraw(this.element, el('h2', '', this.title), el('div', '', content), buttons(main_button && armed(main_button), close));
    // The focus never moves by itself to a button that writes.
    if (!this.element.contains(document.activeElement)) this.element.focus();
  }

  /**
   * @param {string} activity
   * @param {number} keys
   * @param {number} total 0: unknown
   */
  draw_progress(activity, keys, total) {
    const so_far = total > 0 ? `${number(keys)} of ${count(total, 'key')}` : keys > 0 && count(keys, 'key');
    const bar = h('progress', { 'aria-label': activity, max: total || null, value: total > 0 && keys });
    this.draw([el('p', '', activity, '… ', so_far), bar], false, this.is_writing ? 'Stop' : 'Cancel');
  }

  /**
   * @param {Error} error
   * @param {string} extent
   * @param {() => Promise<void>} retry
   */
  draw_failure(error, extent, retry) {
    const may_pass = !is_kind(error, 'compacted', 'future_revision', 'denied');
    const content = [warning(failure_text(error, this.revision), ' ', extent),
      may_pass && quiet('It is safe to try again: keys that are back stay as they are.')];
    this.draw(content, may_pass && button('Try again', retry, 'primary'), 'Close');
  }

  /**
   * @param {() => Promise<void>} retry
   * @returns {Promise<Message | null>} null: the dialog says why there is no plan
   */
  async load_plan(retry) {
    const on_progress = (/** @type {number} */ keys) => this.draw_progress('Checking', keys, 0);
    on_progress(0);
    try {
      const plan = await preview_undo(this.revision, this.prefix, this.closing.signal, on_progress);
      if (!this.deleted || is_plan_for(plan, this.deleted)) return plan;
      const text = `Revision ${this.revision} is not this deletion any more. The cluster may have been restored or replaced.`;
      this.draw([warning(text)], false, 'Close');
    } catch (error) {
      this.draw_failure(/** @type {Error} */ (error), extent_text(this.changed, this.has_lost_answer), retry);
    }
    return null;
  }

  /** Shows what the undo would do, and asks. It never rejects. */
  async preview() {
    const plan = await this.load_plan(() => this.preview());
    if (plan) this.draw_plan(plan);
  }

  /**
   * @param {Message} plan
   * @param {boolean} [has_changed]
   */
  draw_plan(plan, has_changed = false) {
    this.shown = plan;
    const planned = sum_of(plan, kPlanned);
    const total = total_of(plan);
    const is_destructive = plan.change.count + plan.delete.count > 0;
    const content = [
      has_changed && warning('The undo has not run, because what it would do differs from the last preview.'),
      planned === 0 && el('p', '', 'There is nothing to change.'),
      sample_lists(plan, kPlanned, (label, keys) => `${label} ${keys}:`),
      planned > 0 && quiet('A key that had a lease is attached to it again.'),
      plan.unchanged > 0 && el('p', '', unchanged_text(plan)),
      sample_lists(plan, kSkipped, (label, keys) => `Skips ${keys}. ${label}:`),
      this.lease_offer(plan, total, planned > 0 ? 'Undo, and restore these without a lease' : 'Restore without a lease'),
      scope_note(plan),
      !this.deleted && this.prefix !== '' && quiet('This covers only ', el('code', '', name_of(this.prefix)),
        '. To undo the revision in other folders too, choose it in the deletions of All keys.'),
    ];
    const confirm = planned > 0 && button('Undo', () => this.apply(false, total), is_destructive ? 'danger' : 'primary');
    this.draw(content, confirm, planned > 0 ? 'Cancel' : 'Close');
  }

  /**
   * @param {Message} report
   * @param {number} total
   * @param {string} label
   */
  lease_offer(report, total, label) {
    return report.lease_ended.count > 0 &&
      el('div', 'warning', el('p', '', kLeaseWarning), armed(button(label, () => this.apply(true, total), 'danger')));
  }

  /**
   * Runs the undo. The dialog stays only if something is left undone. It never rejects.
   * @param {boolean} drops_ended_leases
   * @param {number} total the number of keys; 0: unknown
   */
  async apply(drops_ended_leases, total) {
    const plan = await this.load_plan(() => this.apply(drops_ended_leases, total));
    if (!plan) return;
    if (this.shown && !this.deleted && !is_within(plan, this.shown, drops_ended_leases)) {
      this.draw_plan(plan, true);
      return;
    }
    this.is_writing = true;
    const on_progress = (/** @type {number} */ keys) => this.draw_progress('Undoing', keys, total);
    on_progress(0);
    /** @type {Message} */
    const report = await apply_undo(this.revision, this.prefix, drops_ended_leases, this.closing.signal, on_progress)
      .catch((error) => ({ error, restored: 0, removed: 0 }));
    this.is_writing = false;
    this.changed += report.restored + report.removed;
    if (report.error) {
      this.has_lost_answer ||= report.error.outcome_unknown;
      const extent = extent_text(this.changed, this.has_lost_answer);
      this.draw_failure(report.error, extent, () => this.apply(drops_ended_leases, total));
    } else if (sum_of(report, kSkipped) > 0 || (!report.covers_all && report.restored + report.unchanged === 0)) {
      this.draw([el('p', '', outcome_text(report, drops_ended_leases)),
        sample_lists(report, kSkipped, (label, keys) => `Skipped ${keys}. ${label}:`),
        this.lease_offer(report, total, 'Restore without a lease'), scope_note(report)], false, 'Close');
    } else {
      this.element.close();
      notify(outcome_text(report, drops_ended_leases));
    }
  }
}
