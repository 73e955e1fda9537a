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

const worker = new Worker({ balancer: process.argv[2], slots: 1000, logger: { info() {}, warn() {} } });
worker.task("main", async (task, context) => {
  const { id } = task;
  const { step } = context;
  let chosen: string | undefined;
  const limited = async (name: string, work: (...args: unknown[]) => unknown, options: object) => {
    const ifChosen = (...args: unknown[]) => {
      chosen ??= name;
      return chosen === name ? work(...args) : forever;
    };
    const value = await step(name, ifChosen, options);
    if (chosen !== name) return value;
    report({ id, state: "held" });
    return forever;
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
