// Compares the SDK with a bare Connect stream and with BullMQ: `npm run bench`.
// Needs redis-server, and Go unless REPARTO_BALANCER_BINARY is set. All tasks echo 9 bytes, and
// nothing is written to a disk. The pairs take turns, and each figure is the median of the rounds.

import { execFileSync, fork, spawn } from "node:child_process";
import { once } from "node:events";
import { createServer } from "node:net";
import { fileURLToPath } from "node:url";
import { startBalancer } from "../dist/testing.js";

const ROUNDS = 5;
const ROUND_MS = 650;

function buildBalancer() {
  const cwd = fileURLToPath(new URL("../../../", import.meta.url));
  execFileSync("go", ["build", "-o", "bin/", "./cmd/balancer"], { cwd, stdio: "inherit" });
  return `${cwd}bin/balancer`;
}

async function startRedis() {
  const probe = createServer().listen(0, "127.0.0.1");
  await once(probe, "listening");
  const { port } = probe.address();
  await once(probe.close(), "close");
  const server = spawn("redis-server", ["--bind", "127.0.0.1", "--port", port, "--save", ""]);
  process.on("exit", () => server.kill());
  for await (const log of server.stdout)
    if (log.includes("Ready to accept")) return { host: "127.0.0.1", port };
  throw new Error("redis-server did not start");
}

async function start(role, name, options) {
  const child = fork(new URL("roles.mjs", import.meta.url), [
    JSON.stringify({ role, name, options, balancer, redis }),
  ]);
  children.push(child);
  child.on("exit", () => child.killed || process.exit(1));
  await once(child, "message");
  const ask = async (message) => (child.send(message), (await once(child, "message"))[0]);
  return { name, ask, cpu: () => ask({}) };
}

async function measure([client, worker], callers) {
  const before = [await client.cpu(), await worker.cpu()];
  const { tasks, rate } = await client.ask({ fn: worker.name, callers, ms: ROUND_MS });
  return {
    rate,
    client: ((await client.cpu()) - before[0]) / tasks,
    worker: ((await worker.cpu()) - before[1]) / tasks,
  };
}

function summarize(rounds, name) {
  const median = (digits, of) =>
    Number(
      rounds
        .map(of)
        .sort((a, b) => a - b)
        [ROUNDS >> 1].toFixed(digits),
    );
  return {
    "tasks/s": median(0, (round) => round[name].rate),
    "× bare": median(2, (round) => round[name].rate / round["bare Connect streams"].rate),
    "× BullMQ": median(1, (round) => round[name].rate / round.BullMQ.rate),
    "client CPU µs": median(1, (round) => round[name].client),
    "worker CPU µs": median(1, (round) => round[name].worker),
  };
}

const children = [];
const redis = await startRedis();
const { grpc: balancer, stop } = await startBalancer({
  binary: process.env.REPARTO_BALANCER_BINARY || buildBalancer(),
});
const bare = [await start("bareClient"), await start("bareWorker", "bare")];
const sdk = [await start("sdkClient"), await start("sdkWorker", "sdk")];
const pairs = {
  "bare Connect streams": bare,
  "SDK submit, bare worker": [sdk[0], bare[1]],
  "SDK worker, bare client": [bare[0], sdk[1]],
  "… with stallTimeout": [bare[0], await start("sdkWorker", "thread", { stallTimeout: "1m" })],
  "SDK on both sides": sdk,
  BullMQ: [await start("bullClient"), await start("bullWorker", "bull")],
};
for (const callers of [1024, 64]) {
  const rounds = Array.from({ length: ROUNDS + 2 }, () => ({}));
  for (const round of rounds) for (const name in pairs) round[name] = await measure(pairs[name], callers);
  const warm = rounds.slice(-ROUNDS);
  console.log(`${callers} tasks in flight`);
  console.table(Object.fromEntries(Object.keys(pairs).map((name) => [name, summarize(warm, name)])));
}
for (const child of children) child.kill();
await stop();
process.exit();
