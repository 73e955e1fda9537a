import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { json, type WorkerOptions } from "@reparto/sdk/node";
import { build } from "esbuild";
import { expect, test } from "vitest";
import { balancer, client, directory, node } from "./setup.js";

async function start(options: WorkerOptions = {}, ...args: string[]) {
  const b = await balancer();
  return {
    b,
    c: client(b.grpc),
    w: node("test/troubled-worker.mjs", json({ balancer: b.grpc, ...options }), ...args),
  };
}

test("an unhandled rejection fails its task, and ends the process only outside of handlers", async () => {
  const { c, w } = await start({ slots: 2 });
  const neighbour = c.submit("wait", "");
  await w.prints("waiting");
  await expect(c.submit("float", "")).rejects.toMatchObject({
    reason: "PANIC",
    message: "unhandled rejection: secret",
  });
  await c.submit("floatLater", "");
  await w.prints("had its outcome already");
  w.child.stdin.end("x");
  await neighbour;
  w.child.kill("SIGUSR2");
  expect(await w.ended).toBe(1);
  expect(w.output()).toContain("not from a handler");
  expect(w.output()).not.toContain("secret");
});

test("whatever escapes from a handler fails its task, and not its neighbour", async () => {
  const { c, w } = await start({ slots: 2 }, "import");
  const neighbour = c.submit("wait", "");
  await w.prints("waiting");
  for (const kind of [
    "timer",
    "immediate",
    "tick",
    "microtask",
    "emitter",
    "stream",
    "nothing",
    "unreadable",
  ])
    await expect(c.submit("stray", kind), kind).rejects.toMatchObject({
      reason: "PANIC",
      message: expect.stringMatching(/^uncaught exception: /),
    });
  for (const kind of ["exit", "importedExit", "exitLater"])
    await expect(c.submit("stray", kind), kind).rejects.toMatchObject({
      reason: "PANIC",
      message: expect.stringContaining("process.exit("),
    });
  await expect(c.submit("stray", "listener", { attemptTimeout: 1000, maxAttempts: 1 })).rejects.toMatchObject(
    { reason: "ATTEMPT_TIMEOUT" },
  );
  await c.submit("ping", "");
  w.child.stdin.end("x");
  expect(await neighbour).toMatchObject({ attempt: 1 });
});

test.each([
  ["SIGHUP", 1],
  ["SIGALRM", 5],
] as const)("an exception or an exit outside of handlers ends the process (%s)", async (signal, code) => {
  const { c, w } = await start();
  await expect(c.submit("stray", "timer")).rejects.toThrow("boom");
  w.child.kill(signal);
  expect(await w.ended).toBe(code);
});

test("without catchRejections, a handler can end the process", async () => {
  const { c, w } = await start({ catchRejections: false });
  await c.enqueue("stray", "exit");
  expect(await w.ended).toBe(3);
});

test("a signal that arrives twice counts once, and a later one ends the process", async () => {
  const { c, w } = await start();
  await c.enqueue("echoSignal", "");
  await w.prints("survived");
  await expect.poll(() => (w.child.kill("SIGINT"), w.child.signalCode)).toBe("SIGINT");
});

test.each([0, 60_000])(
  "Ctrl-C lets handlers finish, then the process ends (stallTimeout %i)",
  async (stallTimeout) => {
    const { c, w } = await start({ stallTimeout });
    const result = c.submit("wait", "");
    await w.prints("waiting");
    w.child.kill("SIGINT");
    await w.prints("waits for unfinished tasks: 1 (wait); drainTimeout: none. A second signal exits");
    w.child.stdin.end("x");
    await result;
    expect(await w.ended).toBe(0);
  },
);

test("Ctrl-C ends a worker that has no balancer", async () => {
  const w = node("test/troubled-worker.mjs", json({ balancer: "127.0.0.1:2" }));
  await w.prints("ECONNREFUSED");
  w.child.kill("SIGINT");
  expect(await w.ended).toBe(0);
});

test("a handler that blocks after an await is named while it blocks", async () => {
  const { c, w } = await start();
  await c.submit("ping", "");
  await c.enqueue("blockLater", "");
  await w.prints("(running handlers: blockLater)");
});

test("by default, heartbeats continue while a handler blocks", async () => {
  const b = await balancer("--heartbeat=2s");
  const c = client(b.grpc);
  const [kept, lost] = [undefined, 0].map((stallTimeout) =>
    json({ balancer: b.grpc, slots: 1, stallTimeout }),
  );
  const first = await c.enqueue("block", "");
  const w = node("test/troubled-worker.mjs", kept!);
  await expect.poll(() => c.get(first)).toMatchObject({ state: "running" });
  // A worker without the thread blocks later. Once it has lost its task, enough time has passed.
  const second = await c.enqueue("block", "");
  await node("test/troubled-worker.mjs", lost!).prints("by the handler of block.");
  await expect.poll(() => c.get(second)).not.toMatchObject({ state: "running" });
  expect(await c.get(first)).toMatchObject({ state: "running" });
  w.child.stdin.end("x");
  expect(await c.wait(first)).toMatchObject({ attempt: 1 });
});

test("a bundled worker runs without the thread, and starts no relay.js of its program", async () => {
  const b = await balancer();
  const place = directory();
  writeFileSync(join(place, "relay.js"), "process.stdout.write('another program')");
  const outfile = join(place, "worker.mjs");
  const contents = `import { Worker } from "./dist/node.js";
    await new Worker({ balancer: process.argv[2] }).task("f", () => "served").run();`;
  await build({
    stdin: { contents, resolveDir: "." },
    outfile,
    bundle: true,
    format: "esm",
    platform: "node",
  });
  const w = node(outfile, b.grpc);
  expect((await client(b.grpc).submit("f", "")).text()).toBe("served");
  expect(w.output()).not.toContain("another program");
});

test.each([
  [0, 1],
  [60_000, 2],
])("workers share their threads and signal listeners (stallTimeout %i)", async (stallTimeout, threads) => {
  const { grpc } = await balancer();
  const w = node("test/queue-workers.mjs", json({ balancer: grpc, stallTimeout }));
  await w.prints("threads");
  expect(w.output()).toBe(`threads: ${threads}, listeners: 1.\n`);
  const result = client(grpc).submit("queue7", "");
  await w.prints("by the handler of queue7.");
  w.child.kill("SIGTERM");
  w.child.stdin.end("x");
  await result;
  expect(await w.ended).toBe(0);
  expect(w.output().match(/has been blocked/g)).toHaveLength(1);
});
