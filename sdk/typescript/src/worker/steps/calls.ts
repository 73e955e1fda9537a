import { quote } from "../../check.js";
import type { Check } from "../../schema.js";
import type { Child, Steps, ValueSchema } from "./api.js";
import type { Call } from "./call.js";
import { Children } from "./children.js";
import type { Run } from "./run.js";
import { Values } from "./values.js";

/** Returns the calls of a run, for its handler's context. */
export function callsOf(run: Run): Steps {
  const values = new Values(run);
  const children = new Children(run);

  function step<T>(call: Call, action: () => unknown, schema?: ValueSchema<T>): Promise<T> {
    if (typeof action !== "function")
      throw new TypeError(`invalid step ${quote(call.name)}: pass a name and a function`);
    return values.step(call, () => run.perform(call, action), schema);
  }

  function waitAny(call: Call, among: readonly Child[]): Promise<Child> {
    const names = children.namesOf(among);
    const childOf = (winner: unknown): Child => {
      const child = among.find((each) => each.name === winner);
      if (child) return child;
      throw new Error(`its winner ${quote(winner)} is not among the children`);
    };
    return values.step(call, () => children.first(call, names), childOf);
  }

  function waitAll(all: readonly Child[]): Promise<unknown[]> {
    // The same name in whatever order the children come.
    const names = Array.isArray(all) ? all.map((child?: Child) => child?.name).sort() : [];
    return run.enter("waitAll", names[0] ?? "", (call) => children.waitAll(call, all));
  }

  return {
    step: <T>(name: string, action: () => unknown, schema?: ValueSchema<T>) =>
      run.enter("step", name, (call) => step(call, action, schema)),
    checkpoint: (name, value) => run.enter("checkpoint", name, (call) => values.checkpoint(call, value)),
    saved: <T, Valid extends T>(name: string, schema?: Check<T, Valid>) =>
      run.enter("saved", name, () => values.saved(name, schema as ValueSchema<Valid> | undefined)),
    sleep: (name, duration) => run.enter("sleep", name, (call) => values.sleep(call, duration)),
    start: (name, ...args) => run.enter("start", name, (call) => children.start(call, ...args)),
    startAll: (name, ...args) => run.enter("startAll", name, (call) => children.startAll(call, ...args)),
    call: (name, ...args) => run.enter("call", name, (call) => children.call(call, ...args)),
    waitAll: waitAll as Steps["waitAll"],
    waitAny: (name, among) => run.enter("waitAny", name, (call) => waitAny(call, among)),
  };
}
