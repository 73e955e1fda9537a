import { quote } from "../../check.js";
import { flag } from "../../flag.js";
import type { Check } from "../../schema.js";
import type { Child, RunSteps, TaskContext, TimeoutOptions, TryOptions, ValueSchema } from "./api.js";
import { reports, type Call } from "./call.js";
import { Children } from "./children.js";
import { Inbox, type ReceiveOptions } from "./inbox.js";
import { Policy } from "./policy.js";
import type { Run } from "./run.js";
import { Tries, type StepFunction } from "./tries.js";
import { Values } from "./values.js";
import { checkTimeout, timerOf } from "./waits.js";

/** The third argument of `step`. */
type StepExtra<T> = ValueSchema<T> | (TryOptions & { schema?: ValueSchema<T> });

export type Calls = Pick<TaskContext, keyof RunSteps | "stepKey" | "beginAgain">;

/** Returns the calls of a run, for its handler's context. */
export function callsOf(run: Run): Calls {
  const values = new Values(run);
  const tries = new Tries(run);
  const made: { children?: Children; inbox?: Inbox } = {};
  const children = () => (made.children ??= new Children(run));
  const inbox = () => (made.inbox ??= new Inbox(run));

  function step<T>(name: string, action: StepFunction, extra?: StepExtra<T>): Promise<T> {
    const hasOptions = typeof extra === "object" && extra !== null && !("~standard" in extra);
    const perform = (call: Call) => {
      if (typeof action !== "function")
        throw new TypeError(`invalid step ${quote(name)}: pass a name and a function`);
      if (hasOptions) call.policy = Policy.of(name, extra);
      return values.step(call, () => tries.perform(call, action), hasOptions ? extra.schema : extra);
    };
    const decision = flag("decision", (hasOptions ? extra.decision : undefined) ?? run.host.keepFailures);
    return run.enter("step", name, perform, { decision, onlyReports: reports.has(action) });
  }

  function waitAny(call: Call, among: readonly Child[], options?: TimeoutOptions): Promise<Child> {
    checkTimeout(options);
    const timer = timerOf(call, options);
    const names = children().namesOf(among);
    const childOf = (winner: unknown): Child => {
      const child = among.find((each) => each.name === winner);
      if (child) return child;
      throw new Error(`its winner ${quote(winner)} is not among the children`);
    };
    return values.step(call, () => children().first(call, names, timer), childOf);
  }

  function waitAll(all: readonly Child[], options?: TimeoutOptions): Promise<unknown[]> {
    // The same name in whatever order the children come.
    const names = Array.isArray(all) ? all.map((child?: Child) => child?.name).sort() : [];
    return run.enter("waitAll", names[0] ?? "", (call) => children().waitAll(call, all, options), options);
  }

  return {
    step,
    stepKey: () => run.keyOf(),
    checkpoint: (name, value) => run.enter("checkpoint", name, (call) => values.checkpoint(call, value)),
    saved: <T, Valid extends T>(name: string, schema?: Check<T, Valid>) =>
      run.enter("saved", name, (call) => values.saved(call, schema as ValueSchema<Valid> | undefined)),
    sleep: (name, duration) => run.enter("sleep", name, (call) => values.sleep(call, duration)),
    start: (name, ...args) => run.enter("start", name, (call) => children().start(call, ...args)),
    startAll: (name, ...args) => run.enter("startAll", name, (call) => children().startAll(call, ...args)),
    call: (name, ...args) => run.enter("call", name, (call) => children().call(call, ...args), args[2]),
    waitAll: waitAll as RunSteps["waitAll"],
    waitAny: (name, among, options) =>
      run.enter("waitAny", name, (call) => waitAny(call, among, options), options),
    onAbort: (name, ...args) => run.enter("onAbort", name, (call) => children().onAbort(call, ...args)),
    receive: <T, Valid extends T>(
      name: string,
      signal: string | readonly string[],
      options?: TimeoutOptions & { schema?: Check<T, Valid> },
    ) =>
      run.enter(
        "receive",
        name,
        (call) => inbox().receive(call, signal, options as ReceiveOptions<Valid>),
        options,
      ),
    beginAgain: (input) => run.beginAgain(input, made.inbox?.undelivered() ?? []),
    closeInbox: (name) => run.enter("closeInbox", name, (call) => inbox().close(call)),
  };
}
