// Measures one load of the part "runs"; see runs.go. This process is both the client and the worker.
// Usage: main.mjs ORDER
import { setTimeout as sleep } from "node:timers/promises";

const STEPS = 10;
const { Driver, Addresses, SDK, Callers, Children, WindowMs, LimitMs } = JSON.parse(process.argv[2]);
globalThis.console = new console.Console(process.stderr);

// Each step and each child calls `work` once.
let worked = 0;
const work = async (n) => (worked++, n + 1);
const { connect } = await import(`./${Driver}.mjs`);
const system = await connect({ addresses: Addresses, sdk: SDK, work });

/** Both kinds of run return their size. */
async function run(size) {
  const result = await system.run(Children ? "parent" : "steps", size);
  if (result !== size) throw new Error(`a run of ${size} has returned ${result}`);
}

/** Begins runs for `ms`, and returns their number once all have ended. */
async function load(callers, size, ms) {
  const end = performance.now() + ms;
  let runs = 0;
  const caller = async () => {
    for (; performance.now() < end; runs++) await run(size);
  };
  await Promise.all(Array.from({ length: callers }, caller));
  return runs;
}

await run(1); // the server is ready
await load(4, STEPS, WindowMs / 2);
worked = 0;
const began = performance.now();
const size = Children || STEPS;
const runs = await Promise.race([load(Callers, size, WindowMs), sleep(LimitMs).then(() => worked / size)]);
const rate = (runs * (Children || 1) * 1000) / (performance.now() - began);
process.stdout.write(`${JSON.stringify({ Kind: "rate", Value: rate })}\n`, () => process.exit());
