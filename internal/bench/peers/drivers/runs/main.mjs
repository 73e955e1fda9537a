// Measures one row of the table of runs; see runs.go. This process is both the client and the worker.
import { setTimeout as sleep } from "node:timers/promises";
import { config, say, sdk } from "../role.mjs";

const STEPS = 10;
const { Driver, Addresses, Loads, WindowMs, LimitMs } = config;

// Each step and each child calls `work` once.
let worked = 0;
const work = async (n) => (worked++, n + 1);
const { connect } = await import(`./${Driver}.mjs`);
const system = await connect({ addresses: Addresses, sdk, work });

/** Both kinds of run return their size. */
async function run(kind, size) {
  const result = await system.run(kind, size);
  if (result !== size) throw new Error(`a run of ${size} has returned ${result}`);
}

/** Begins runs for `ms`, and returns their number once all have ended. */
async function load(callers, kind, size, ms) {
  const end = performance.now() + ms;
  let runs = 0;
  const caller = async () => {
    for (; performance.now() < end; runs++) await run(kind, size);
  };
  await Promise.all(Array.from({ length: callers }, caller));
  return runs;
}

await run("steps", 1); // the server is ready
for (const { Callers, Children } of Loads) {
  const [kind, size] = Children ? ["parent", Children] : ["steps", STEPS];
  if (Callers === 1) await load(4, kind, STEPS, WindowMs / 2); // many callers follow one, which has warmed up
  worked = 0;
  const began = performance.now();
  const share = sleep(LimitMs).then(() => worked / size);
  const runs = await Promise.race([load(Callers, kind, size, WindowMs), share]);
  say("rate", (runs * (Children || 1) * 1000) / (performance.now() - began));
}
