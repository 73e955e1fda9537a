import { quote } from "../check.js";
import type { Call } from "../worker/steps/call.js";
import type { RunObserver } from "../worker/steps/host.js";

interface Made {
  call: Call;
  /** What it has passed on: its children, or its value. */
  content?: string;
}

/** The calls of one pass through a handler. */
export class Trace implements RunObserver {
  /** By `Call.id`, in their order. */
  readonly calls = new Map<string, Made>();
  /** The checkpoints from which the pass has continued. */
  readonly resumedFrom = new Set<string>();
  /** The first value that has not survived, or that a replay counts twice. */
  problem?: string;
  /** Is called when the pass has got further. */
  onCall = (): void => {};

  made(call: Call): void {
    if (call.kind !== "saved") this.calls.set(call.id, { call });
    this.onCall();
  }

  passes(call: Call, content: string): void {
    this.calls.set(call.id, { call, content });
  }

  resumed(name: string): void {
    this.resumedFrom.add(name);
    this.onCall();
  }

  changed(problem: string): void {
    this.problem ??= problem;
  }

  /** Returns the calls that a replay must make again, because what they have begun is stored. */
  begun(isStored: (call: Call) => boolean): Call[] {
    const calls = Array.from(this.calls.values(), ({ call }) => call);
    return calls.filter((call) => !call.outer && isStored(call));
  }

  /**
   * Returns the calls that this pass lacks. What came before a checkpoint that it has read may be left out, and so may
   * the sleep that ends that round of a loop.
   */
  missing(calls: readonly Call[]): Call[] {
    const start = calls.findLastIndex(
      ({ kind, name }) => kind === "checkpoint" && this.resumedFrom.has(name),
    );
    const isCursor = ({ kind }: Call) => kind === "checkpoint" && this.resumedFrom.size > 0;
    const keys = new Set(Array.from(this.calls.values(), ({ call }) => call.key));
    const skipped = start >= 0 && calls[start + 1]?.kind === "sleep" ? start + 2 : start + 1;
    return calls.slice(skipped).filter((call) => !keys.has(call.key) && !isCursor(call));
  }

  /** Describes how this pass differs from an earlier one, which had `begun` these calls. */
  differenceFrom(earlier: Trace, begun: readonly Call[], hasEnded: boolean): string | undefined {
    for (const [id, { call, content }] of this.calls) {
      const first = earlier.calls.get(id)?.content;
      const mayDiffer = call.kind === "checkpoint" && this.resumedFrom.size > 0;
      if (content === undefined || first === undefined || first === content || mayDiffer) continue;
      const what = call.kind === "checkpoint" ? "value" : "function or payload";
      return `the ${what} of ${describe(call)} has changed in a replay: compute changing values inside a step`;
    }
    const [missing] = this.missing(begun);
    const other = [...this.calls].find(([id, { call }]) => !call.outer && !earlier.calls.has(id))?.[1].call;
    if (!missing || !(other || hasEnded)) return undefined;
    return (
      `the handler has decided differently at ${describe(missing)}: a replay has ` +
      `${other ? `called ${describe(other)}` : "ended"} instead: decide only by the outcomes of calls, ` +
      "and declare the classes of errors in the option errors"
    );
  }
}

function describe({ kind, name }: Call): string {
  return `${kind}(${quote(name)})`;
}
