// Compares a limit for the cluster with BullMQ's global concurrency:
//
//   npm ci --prefix bench && node bench/limit.mjs postgres:///EMPTY_DATABASE
//
// Needs what run.mjs needs. All tasks are stored, and Redis syncs each write as PostgreSQL does.

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { startBalancer } from "../dist/testing.js";
import { balancerBinary, inTurns, median, startRedis, startRole } from "./harness.mjs";

const CALLERS = 256;
const LIMITS = [16, 1000]; // the first is reached, the second is not

const store = process.argv[2];
if (!store?.startsWith("postgres")) throw new Error("give the URL of an empty PostgreSQL database");
const directory = mkdtempSync(join(tmpdir(), "reparto-redis-"));
process.on("exit", () => rmSync(directory, { recursive: true, force: true }));
const redis = await startRedis("--dir", directory, "--appendonly", "yes", "--appendfsync", "always");
const binary = balancerBinary();
const home = await startBalancer({ binary, args: [`--store=${store}`, "--node=home"] });
const other = await startBalancer({ binary, args: [`--store=${store}`, "--node=other"] });

/** Sets a limit for the cluster. A task that is not due makes the first balancer the home. */
async function limit(name, maxRunning) {
  for (const [method, request] of [
    ["TaskService/Enqueue", { tasks: [{ function: name, delay: "3600s" }] }],
    ["AdminService/SetFunctionLimits", { function: name, limits: { scope: "SCOPE_CLUSTER", maxRunning } }],
  ]) {
    const response = await fetch(`${home.http}/reparto.v1.${method}`, {
      method: "POST",
      headers: { "content-type": "application/json" },
      body: JSON.stringify(request),
    });
    if (!response.ok) throw new Error(await response.text());
  }
}

const atHome = await startRole({ role: "durableClient", balancer: home.grpc });
const atOther = await startRole({ role: "durableClient", balancer: other.grpc });
const pairs = {};
for (const most of [undefined, ...LIMITS]) {
  const [name, label] = most ? [`limit${most}`, `limit ${most}`] : ["plain", "no limit"];
  const worker = await startRole({ role: "sdkWorker", name, balancer: home.grpc });
  pairs[`Reparto, ${label}`] = [atHome, worker];
  if (most) {
    await limit(name, most);
    pairs[`Reparto, ${label}, passed on`] = [atOther, worker];
  }
  pairs[`BullMQ, ${label}`] = [
    await startRole({ role: "bullClient", name, redis, options: { globalConcurrency: most } }),
    await startRole({ role: "bullWorker", name, redis }),
  ];
}
const rounds = await inTurns(pairs, CALLERS);
const summarize = (name) => ({
  "tasks/s": median(rounds, 0, (round) => round[name].rate),
  "× no limit": median(
    rounds,
    2,
    (round) => round[name].rate / round[`${name.split(",")[0]}, no limit`].rate,
  ),
});
console.table(Object.fromEntries(Object.keys(pairs).map((name) => [name, summarize(name)])));
await Promise.all([home.stop(), other.stop()]);
process.exit();
