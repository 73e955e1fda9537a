// What the benchmarks share: their processes, and how they measure.

import { execFileSync, fork, spawn } from "node:child_process";
import { once } from "node:events";
import { createServer } from "node:net";
import { fileURLToPath } from "node:url";

const ROUNDS = 5;
const ROUND_MS = 650;

/** Returns the path of the balancer, and builds it unless REPARTO_BALANCER_BINARY is set. */
export function balancerBinary() {
  if (process.env.REPARTO_BALANCER_BINARY) return process.env.REPARTO_BALANCER_BINARY;
  const cwd = fileURLToPath(new URL("../../../", import.meta.url));
  execFileSync("go", ["build", "-o", "bin/", "./cmd/balancer"], { cwd, stdio: "inherit" });
  return `${cwd}bin/balancer`;
}

export async function startRedis(...args) {
  const probe = createServer().listen(0, "127.0.0.1");
  await once(probe, "listening");
  const { port } = probe.address();
  await once(probe.close(), "close");
  const server = spawn("redis-server", ["--bind", "127.0.0.1", "--port", port, "--save", "", ...args]);
  process.on("exit", () => server.kill());
  for await (const log of server.stdout)
    if (log.includes("Ready to accept")) return { host: "127.0.0.1", port };
  throw new Error("redis-server did not start");
}

/** Starts a role of roles.mjs, which ends with this process. */
export async function startRole(settings) {
  const child = fork(new URL("roles.mjs", import.meta.url), [JSON.stringify(settings)]);
  child.on("exit", () => child.killed || process.exit(1));
  await once(child, "message");
  const ask = async (message) => (child.send(message), (await once(child, "message"))[0]);
  return { name: settings.name, ask, cpu: () => ask({}) };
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

/** Measures the pairs of a client and a worker in turns. Returns the rounds after the warm-up. */
export async function inTurns(pairs, callers) {
  const rounds = Array.from({ length: ROUNDS + 2 }, () => ({}));
  for (const round of rounds) for (const name in pairs) round[name] = await measure(pairs[name], callers);
  return rounds.slice(-ROUNDS);
}

/** Returns the median of a figure of the rounds. */
export function median(rounds, digits, of) {
  const sorted = rounds.map(of).sort((a, b) => a - b);
  return Number(sorted[ROUNDS >> 1].toFixed(digits));
}
