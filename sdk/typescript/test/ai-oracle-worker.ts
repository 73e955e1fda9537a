// A worker that lets each scenario do one new step, and then holds it until the process is killed.

import { Worker } from "@reparto/sdk/node";
import { play, type Case } from "./ai-scenarios.js";

/** A message to the test. With a `state`, the task does nothing more in this process. */
export interface Report {
  id: string;
  effect?: string;
  state?: "held" | "ended";
}

const report = (message: Report) => process.send!(message);
const forever = new Promise<never>(() => {});
/** The new step of each task. */
const chosen = new Map<string, string>();

function hold(id: string): Promise<never> {
  report({ id, state: "held" });
  return forever;
}

const worker = new Worker({ balancer: process.argv[2], slots: 1000, logger: { info() {}, warn() {} } });
worker.task("main", async (task, context) => {
  const { id } = task;
  const { step } = context;
  if (chosen.has(id)) return hold(id); // the approval of a parallel call has begun another pass
  const limited = async (name: string, work: (...args: unknown[]) => unknown, options: object) => {
    const ifChosen = (...args: unknown[]) => {
      if (!chosen.has(id)) chosen.set(id, name);
      return chosen.get(id) === name ? work(...args) : forever;
    };
    const value = await step(name, ifChosen, options);
    return chosen.get(id) === name ? hold(id) : value;
  };
  Object.defineProperty(context, "step", { value: limited });
  const given = task.json() as Case & { url: string };
  try {
    return JSON.stringify(await play(given, given.url, (effect) => report({ id, effect }), context));
  } finally {
    if (!context.suspended) report({ id, state: "ended" });
  }
});
process.on("disconnect", () => process.exit());
await worker.run();
