// Measures one row of the table of runs; see runs.go. This process is both the client and the worker.
import { setTimeout as sleep } from "node:timers/promises";
import { config, say, sdk } from "../role.mjs";

const STEPS = 10;
const { Driver, Addresses, Loads, Warmup, WarmupMs, WindowMs, LimitMs } = config;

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
async function load({ Callers, Children }, ms) {
  const [kind, size] = Children ? ["parent", Children] : ["steps", STEPS];
  const end = performance.now() + ms;
  let runs = 0;
  const caller = async () => {
    for (; performance.now() < end; runs++) await run(kind, size);
  };
  await Promise.all(Array.from({ length: Callers }, caller));
  return runs;
}

await run("steps", 1); // the server is ready
await Promise.all(Warmup.map((each) => load(each, WarmupMs)));
for (const each of Loads) {
  worked = 0;
  const began = performance.now();
  const share = sleep(LimitMs).then(() => worked / (each.Children || STEPS));
  const runs = await Promise.race([load(each, WindowMs), share]);
  say("rate", (runs * (each.Children || 1) * 1000) / (performance.now() - began));
}
