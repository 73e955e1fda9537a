import { spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { resolve } from "node:path";
import { json, Worker } from "@reparto/sdk/node";
import { build } from "esbuild";
import { expect, onTestFinished, test } from "vitest";
import { all, balancer, client, directory, node } from "./setup.js";

const PROGRAM = "test/blocking-worker.mjs";

async function start(options: object = {}, ...flags: string[]) {
  const b = await balancer(...flags);
  const w = node(PROGRAM, json({ balancer: b.grpc, slots: 1, ...options }));
  return { c: client(b.grpc), w, release: `${directory()}/release` };
}

/** Waits until a task runs, and returns the processes that its handler has named. */
async function pidsOf(id: string, output: () => string): Promise<number[]> {
  const named = () => new RegExp(`${id} runs in ([\\d ]+)\\.`).exec(output())?.[1];
  await expect.poll(named).toBeDefined();
  return named()!.split(" ").map(Number);
}

function isAlive(pid: number): boolean {
  try {
    process.kill(pid, 0);
    // In a container, nothing may reap an orphan.
    return process.platform !== "linux" || !/\) Z/.test(readFileSync(`/proc/${pid}/stat`, "utf8"));
  } catch {
    return false;
  }
}

const gone = (pids: number[]) => expect.poll(() => pids.filter(isAlive)).toEqual([]);

test("a crash, an overrun, a cancel and a timeout each end one process and one attempt", async () => {
  const { c, w, release } = await start({ slots: 2, processes: { maxMemory: "256MiB" } });
  const neighbour = c.run("wait", release, { id: "neighbour" });
  await pidsOf("neighbour", w.output);
  for (const [ending, reason, message] of [
    ["segfault", "PROCESS_DIED", "SIGSEGV"],
    ["exit", "PROCESS_DIED", "code 3"],
    ["stray", "PANIC", "uncaught exception"],
    ["buffers", "MEMORY_EXCEEDED", "256 MiB"],
  ] as const)
    await expect(c.submit("end", ending), ending).rejects.toMatchObject({
      reason,
      retry: false,
      message: expect.stringContaining(message),
    });
  await w.prints("onError end MEMORY_EXCEEDED");
  expect(await c.submit("endOnce", "")).toMatchObject({ attempt: 2 });

  await c.enqueue("spin", "", { id: "cancelled" });
  const pids = await pidsOf("cancelled", w.output);
  await c.cancel("cancelled");
  await gone(pids);

  await c.submit("pid", ""); // the replacement is ready
  const late = c.submit("spin", "", { id: "late", attemptTimeout: 1000, maxAttempts: 1 });
  await expect(late).rejects.toMatchObject({ reason: "ATTEMPT_TIMEOUT" });
  await gone(await pidsOf("late", w.output));

  writeFileSync(release, "");
  expect(await neighbour).toMatchObject({ attempt: 1 });
});

test("a process whose handler stops in time is kept", async () => {
  const { c, w } = await start({ processes: { cleanupTimeout: "1m" } });
  await c.enqueue("obey", "", { id: "obeys" });
  const [pid] = await pidsOf("obeys", w.output);
  await c.cancel("obeys");
  expect((await c.submit("pid", "")).json()).toBe(pid);
});

test("a child's messages are its own", async () => {
  const { c } = await start();
  expect((await c.submit("messages", "")).json()).toEqual([]);
  const pid = (await c.submit("send", "")).text();
  expect((await c.submit("pid", "")).text()).toBe(pid);
});

test("the hooks of a worker run in the parent alone, around those of its processes", async () => {
  const { c, w } = await start();
  const child = (await c.submit("pid", "")).text();
  w.child.kill("SIGTERM");
  expect(await w.ended).toBe(0);
  expect(w.output().match(/^(worker \d+ st\w+|\d+ has cleaned up)$/gm)).toEqual([
    `worker ${w.child.pid} starts`,
    `${child} has cleaned up`,
    `worker ${w.child.pid} stops`,
  ]);
});

test("a process that is not ready after startTimeout is killed, and the worker says so", async () => {
  const processes = { startTimeout: 200 };
  const w = node(PROGRAM, json({ balancer: (await balancer()).grpc, slots: 1, hangs: true, processes }));
  expect(await w.ended).toBe(1);
  expect(w.output()).toContain("not ready after 200 ms (startTimeout)");
  expect(w.output()).toContain(`worker ${w.child.pid} stops`);
});

test("the module is the main one in a child, and a bundle named main.js starts no child", async () => {
  const b = await balancer();
  const path = directory();
  const worker = `new sdk.Worker({ balancer: "${b.grpc}", slots: 1, processes: { module: process.argv[1] } })`;
  const run = `${worker}.task("f", () => "ran").run()`;
  const sdk = json(resolve("dist/node.js"));
  writeFileSync(`${path}/app.cjs`, `if (require.main === module) import(${sdk}).then((sdk) => ${run});`);
  node(`${path}/app.cjs`);
  expect((await client(b.grpc).submit("f", "")).text()).toBe("ran");

  // The condition keeps a fault from forking without end.
  const contents = `import * as sdk from ${sdk}; if (!process.send) await ${run};`;
  const outfile = `${path}/main.js`;
  writeFileSync(`${path}/package.json`, json({ type: "module" }));
  await build({
    stdin: { contents, resolveDir: "." },
    bundle: true,
    platform: "node",
    format: "esm",
    outfile,
  });
  const bundled = node(outfile);
  expect(await bundled.ended).toBe(1);
  expect(bundled.output()).toContain("mark it as external");
});

test("an exit that a finished handler has left behind does not fail the next task", async () => {
  const { c, w } = await start({ slots: 1 });
  await c.submit("leave", "");
  expect((await c.submit("next", "")).text()).toBe("survived");
  await w.prints("exit in leave");
});

test("a child that fills its heap fails with MEMORY_EXCEEDED, and a stack has a child's last words", async () => {
  const b = await balancer();
  const c = client(b.grpc);
  node("--max-old-space-size=48", PROGRAM, json({ balancer: b.grpc, slots: 1 }));
  await expect(c.submit("end", "heap")).rejects.toMatchObject({ reason: "MEMORY_EXCEEDED" });
  await expect(c.run("end", "exit", { id: "exits" })).rejects.toThrow("code 3");
  expect((await c.get("exits")).attempts).toMatchObject([{ failure: { stack: "last words" } }]);
});

test("payloads, inputs, middleware and errors work in a child, which maxTasks replaces", async () => {
  const { c, w } = await start({ processes: { maxTasks: 4 } }, `--blobs=file:${directory()}`);
  const first = (await c.submit("pid", "")).text();
  expect((await c.submit("pid", "", { metadata: { wrap: "yes" } })).text()).toBe(`[${first}]`);
  await expect(c.submit("throw", "")).rejects.toMatchObject({ reason: "HANDLER_ERROR" });
  await w.prints("blocking-worker.mjs:");
  const large = await c.enqueue("echo", new Blob([new Uint8Array(5 << 20)]));
  expect((await c.run("echo", new Uint8Array(1 << 20), { after: large })).size).toBe(6 << 20);
  expect((await c.submit("echo", new Uint8Array(2 << 20))).size).toBe(2 << 20);
  expect([first, `${w.child.pid}`]).not.toContain((await c.submit("pid", "")).text());
  await gone([Number(first)]);
  await w.prints(`${first} has cleaned up`);
});

test("a trace continues in a child, and has the attempt of one that crashed", async () => {
  const { c, w } = await start({ traced: true, processes: { maxTasks: 1 } });
  const traceId = "ab".repeat(16);
  const metadata = { traceparent: `00-${traceId}-${"cd".repeat(8)}-01` };
  await c.submit("span", "", { metadata });
  await expect(c.submit("end", "exit", { metadata })).rejects.toThrow();
  await expect.poll(w.output).toMatch(new RegExp(`span process end ${traceId} .* PROCESS_DIED`));
  const [, attempt] = new RegExp(`span process span ${traceId} (?:cd)+ (\\w+)`).exec(w.output())!;
  await w.prints(`span inner ${traceId} ${attempt} `);
});

test("output, logs and the last progress arrive from a child that blocks", async () => {
  const { c, release } = await start({ captureConsole: true });
  const id = await c.enqueue("talk", release);
  const seen: string[] = [];
  for await (const item of c.output(id)) {
    if (item.kind !== "progress") seen.push(item.text().trim());
    if (item.percent === 100) writeFileSync(release, "");
  }
  expect(seen).toEqual([...Array.from({ length: 40 }, (_, i) => `${i}`), "from the console", "from log"]);
  expect(await c.get(id)).toMatchObject({ state: "succeeded" });
});

test("after kill -9 of the worker, no process is left, not even one in an endless loop", async () => {
  const { c, w } = await start();
  await c.enqueue("spin", "", { id: "spinning" });
  const pids = await pidsOf("spinning", w.output);
  w.child.kill("SIGKILL");
  await gone(pids);
});

test("SIGTERM to the group and to each child drains, and drainTimeout kills the rest", async () => {
  const b = await balancer();
  const c = client(b.grpc);
  const release = `${directory()}/release`;
  const options = json({ balancer: b.grpc, slots: 2, drainTimeout: "2s" });
  const w = spawn(process.execPath, [PROGRAM, options], { detached: true });
  onTestFinished(() => void w.kill("SIGKILL"));
  let output = "";
  for (const stream of [w.stdout, w.stderr]) stream.on("data", (chunk) => (output += chunk));
  const result = c.run("wait", release, { id: "finishes" });
  await c.enqueue("spin", "", { id: "spins" });
  const [finishes, spins] = [await pidsOf("finishes", () => output), await pidsOf("spins", () => output)];
  const ended = once(w, "close");
  for (const pid of [-w.pid!, ...finishes]) process.kill(pid, "SIGTERM");
  writeFileSync(release, "");
  expect(await result).toMatchObject({ attempt: 1 });
  await ended;
  await gone([...finishes, ...spins]);
  await expect.poll(() => c.get("spins")).toMatchObject({ state: "queued" });
});

test("a module that can't start ends the worker at first, and later is tried again", async () => {
  const broken = `${directory()}/broken`;
  writeFileSync(broken, "");
  const refused = node(PROGRAM, json({ balancer: "127.0.0.1:2", slots: 1, broken }));
  expect(await refused.ended).toBe(1);
  expect(refused.output()).toMatch(/the module is broken.*before the module called run\(\)/s);

  rmSync(broken);
  const { c, w } = await start({ broken });
  const pid = Number((await c.submit("pid", "")).text());
  writeFileSync(broken, "");
  process.kill(pid, "SIGKILL");
  await w.prints("trying again");
  const timed = await c.enqueue("pid", "", { attemptTimeout: "5s", maxAttempts: 1 });
  await expect.poll(async () => (await c.get(timed)).attempts[0]?.failure?.reason).toBe("CANCELLED");
  await c.cancel(timed);
  const result = c.submit("pid", "");
  rmSync(broken);
  expect(await result).toMatchObject({ attempt: 1 });
  w.child.kill("SIGINT");
  expect(await w.ended).toBe(0);
});

test("mistakes in the option processes are named", () => {
  const module = import.meta.url;
  const make = (processes: unknown) => () => new Worker({ processes: processes as never });
  expect(make(4)).toThrow("their number as slots");
  expect(make({ module, count: 4 })).toThrow("slots");
  expect(make({ module: "worker.mjs" })).toThrow("import.meta.url");
  expect(make({ module, maxMemory: 500 })).toThrow("invalid maxMemory");
  expect(make({ module, maxMemory: "5 apples" })).toThrow("invalid maxMemory");
  expect(() => new Worker({ processes: { module }, allAddresses: true })).toThrow("allAddresses");
});

test("emit in a call warns once for all processes", async () => {
  const { c, w } = await start({ processes: { maxTasks: 1 } });
  const pids = [(await c.submit("emitPid", "")).text(), (await c.submit("emitPid", "")).text()];
  expect(pids[0]).not.toBe(pids[1]);
  await expect.poll(() => w.output().match(/emitPid: .* run or enqueue/g)).toHaveLength(1);
});

test("a handler in a process streams to its caller", async () => {
  const { c } = await start();
  const answer = c.stream("emitPid", "");
  expect(await all(answer)).toHaveLength(1);
  expect((await answer.result()).text()).toMatch(/^\d+$/);
});
