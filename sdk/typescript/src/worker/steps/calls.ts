import { quote } from "../../check.js";
import type { Child, Steps, ValueSchema } from "./api.js";
import { Children } from "./children.js";
import type { Run } from "./run.js";
import { Values } from "./values.js";

/** Returns the calls of a run, for its handler's context. */
export function callsOf(run: Run): Steps {
  const values = new Values(run);
  const children = new Children(run);

  function step<T>(name: string, action: () => unknown, schema?: ValueSchema<T>): Promise<T> {
    if (typeof action !== "function")
      throw new TypeError(`invalid step ${quote(name)}: pass a name and a function`);
    return values.step(name, () => run.perform(action), schema);
  }

  function waitAny(name: string, among: readonly Child[]): Promise<Child> {
    const names = children.namesOf(among);
    const childOf = (winner: unknown): Child => {
      const child = among.find((each) => each.name === winner);
      if (child) return child;
      throw new Error(`its winner ${quote(winner)} is not among the children`);
    };
    return values.step(name, () => children.first(names), childOf);
  }

  return {
    step: <T>(name: string, action: () => unknown, schema?: ValueSchema<T>) =>
      run.enter(() => step(name, action, schema)),
    checkpoint: (...args) => run.enter(() => values.checkpoint(...args)),
    saved: (...args) => run.enter(() => values.saved(...args)),
    sleep: (...args) => run.enter(() => values.sleep(...args)),
    start: (...args) => run.enter(() => children.start(...args)),
    startAll: (...args) => run.enter(() => children.startAll(...args)),
    call: (...args) => run.enter(() => children.call(...args)),
    waitAll: ((all: readonly Child[]) => run.enter(() => children.waitAll(all))) as Steps["waitAll"],
    waitAny: (...args) => run.enter(() => waitAny(...args)),
  };
}
