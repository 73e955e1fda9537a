// Computes what a retry will do to a task of the fake balancer.

import { create } from "@bufbuild/protobuf";
import {
  RetryPlanSchema,
  StepKind,
  type RetryPlan,
  type RetryTaskRequest,
} from "../gen/reparto/v1/task_pb.js";
import type { Entry } from "./entry.js";

const ADDED_SLEEP = /~(retry\/\d+|timeout(\/\d+)?)$/;
const INSIDE = " > ";
/** A special value for a retry's `fromName` option: keep all saved steps, and continue after them. */
export const FROM_END = ":end";

/** What a retry will do to a task. Computing a Plan does not change the task. */
export class Plan {
  /** The plan as a real balancer reports it to the client, but without the field `advice`. */
  readonly effects: RetryPlan = create(RetryPlanSchema);
  /** The names of the saved steps and children that the retry discards: `fromName` and all later ones. */
  readonly removed: string[];
  /**
   * Whether the worker that runs the retry must delete the discarded steps from the run journal (the record
   * of which errors the handler has caught, and in which order its calls ended).
   */
  readonly cutsJournal: boolean;
  /**
   * The anchors that the balancer sends to the worker in addition to the saved steps. An anchor is the name of
   * the step or child that began next after a step failed.
   *
   * Say that "pay" failed, and the handler caught the error and began "notify". After a retry that discards
   * steps, the worker looks for "notify" among the saved steps and in this set. If it finds the name, it
   * concludes that the retry resumes after the failure, so "pay" stays failed. Otherwise "pay" runs again.
   */
  readonly anchors = new Set<string>();
  readonly #kept: string[];

  constructor(
    private readonly entry: Entry,
    private readonly request: RetryTaskRequest,
  ) {
    const { fromName } = request;
    const names = [...entry.names.keys()];
    const keep = entry.names.has(fromName) ? names.indexOf(fromName) : names.length;
    this.#kept = names.slice(0, keep);
    this.removed = names.slice(keep);
    this.cutsJournal = this.removed.length > 0 || entry.steps.has(`${fromName}~timeout`);
    this.#addKeptNames();
    this.#forget(entry, this.removed, "");
    this.#addFailuresAndKeys();
    this.#addCleanUps(entry, "");
    const repeats = request.repeatFailed || request.repeatSteps.length > 0;
    this.effects.incomplete = entry.stepsOverlapped && (fromName !== "" || repeats);
  }

  #addCleanUps({ children }: Entry, path: string): void {
    for (const [name, child] of children) {
      if (child.task.cleanUp) this.effects.cleanUps.push(path + name);
      else if (child.retryable) this.#addCleanUps(child, path + name + INSIDE);
    }
  }

  #addKeptNames(): void {
    const { entry, request, effects } = this;
    let followsCleanUp = false;
    for (const name of this.#kept) {
      if (followsCleanUp && hasKey(entry, name)) effects.maybeUndone.push(name);
      const child = entry.children.get(name);
      if (!child) continue;
      if (child.task.cleanUp) followsCleanUp = true;
      else if (child.staysFailed && !request.repeatSteps.includes(name)) effects.keptChildren.push(name);
      else {
        if (child.staysFailed) effects.forgottenFailures.push(name);
        this.#continue(child, name);
      }
    }
  }

  #continue(child: Entry, path: string): void {
    if (!child.retryable) return;
    if (child.cleanUps.length > 0) return void this.effects.blockedChildren.push(path);
    for (const [name, each] of child.children)
      if (!each.staysFailed) this.#continue(each, path + INSIDE + name);
  }

  #forget(entry: Entry, names: string[], path: string): void {
    const { repeated, forgottenFailures } = this.effects;
    for (const name of names.filter((each) => hasKey(entry, each))) {
      const child = entry.children.get(name);
      if (!child?.retryable) {
        repeated.push(path + name);
        continue;
      }
      if (child.staysFailed) forgottenFailures.push(path + name);
      const inside = path + name + INSIDE;
      this.#forget(child, [...child.names.keys()], inside);
      forgottenFailures.push(...keptFailuresOf(child).map((step) => inside + step));
    }
  }

  #addFailuresAndKeys(): void {
    const { entry, request, effects } = this;
    for (const name of keptFailuresOf(entry)) {
      const repeats = request.repeatFailed || request.repeatSteps.includes(name);
      const stays = this.#outlastsCut(name) && !repeats;
      (stays ? effects.keptFailures : effects.forgottenFailures).push(name);
    }
    if (!request.fromName) return;
    const settled = new Set(["", ...entry.names.keys(), ...effects.keptFailures]);
    const unsaved = new Set([...entry.failedSteps.keys(), entry.task.failure?.step ?? ""]);
    effects.newKeys = [
      ...this.removed.filter((name) => hasKey(entry, name)),
      ...[...unsaved].filter((name) => !settled.has(name)),
    ];
  }

  /**
   * Reports whether a step whose failure the handler has caught stays failed after the retry.
   *
   * It may also add a name to `anchors`. Say that "pay" failed, and the step or child "notify" began next. If the
   * retry discards "notify", the worker would forget the failure too, and run "pay" again. So if "pay" must stay
   * failed, this method adds "notify" to `anchors`, which makes the worker keep the failure.
   */
  #outlastsCut(failed: string): boolean {
    const { fromName } = this.request;
    if (!this.cutsJournal) return failed !== fromName;
    const place = this.entry.failurePlaces.get(failed)!;
    const later = this.#kept.slice(place).filter((name) => !ADDED_SLEEP.test(name));
    const isAnchor = (name: string) => !this.entry.children.get(name)?.task.cleanUp;
    if (later.some(isAnchor)) return true;
    const isBefore = place <= this.#kept.length && failed !== fromName;
    const stays = later.length > 0 || isBefore;
    const next = this.removed.find(isAnchor) ?? this.entry.task.failure?.step;
    if (stays && next) this.anchors.add(next.replace(ADDED_SLEEP, ""));
    return stays;
  }
}

function hasKey({ steps, children }: Entry, name: string): boolean {
  return steps.get(name)?.kind === StepKind.STEP || children.get(name)?.task.cleanUp === false;
}

function keptFailuresOf({ failedSteps, names }: Entry): string[] {
  return [...failedSteps.values()]
    .filter(({ name, kept }) => kept && !names.has(name))
    .map(({ name }) => name);
}
