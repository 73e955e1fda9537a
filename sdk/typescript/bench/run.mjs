// Compares the SDK with a bare Connect stream and with BullMQ: `npm run bench`.
// Needs redis-server, and Go unless REPARTO_BALANCER_BINARY is set. All tasks echo 9 bytes, and
// nothing is written to a disk. The pairs take turns, and each figure is the median of the rounds.

import { startBalancer } from "../dist/testing.js";
import { balancerBinary, inTurns, median, startRedis, startRole } from "./harness.mjs";

function summarize(rounds, name) {
  return {
    "tasks/s": median(rounds, 0, (round) => round[name].rate),
    "× bare": median(rounds, 2, (round) => round[name].rate / round["bare Connect streams"].rate),
    "× BullMQ": median(rounds, 1, (round) => round[name].rate / round.BullMQ.rate),
    "client CPU µs": median(rounds, 1, (round) => round[name].client),
    "worker CPU µs": median(rounds, 1, (round) => round[name].worker),
  };
}

const redis = await startRedis();
const { grpc: balancer, stop } = await startBalancer({ binary: balancerBinary() });
const start = (role, name, options) => startRole({ role, name, options, balancer, redis });
const bare = [await start("bareClient"), await start("bareWorker", "bare")];
const sdk = [await start("sdkClient"), await start("sdkWorker", "sdk")];
const pairs = {
  "bare Connect streams": bare,
  "SDK submit, bare worker": [sdk[0], bare[1]],
  "SDK worker, bare client": [bare[0], sdk[1]],
  "… with stallTimeout": [bare[0], await start("sdkWorker", "thread", { stallTimeout: "1m" })],
  "SDK on both sides": sdk,
  BullMQ: [await start("bullClient", "bull"), await start("bullWorker", "bull")],
};
for (const callers of [1024, 64]) {
  const warm = await inTurns(pairs, callers);
  console.log(`${callers} tasks in flight`);
  console.table(Object.fromEntries(Object.keys(pairs).map((name) => [name, summarize(warm, name)])));
}
await stop();
process.exit();
