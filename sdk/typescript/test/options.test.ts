import { execFileSync } from "node:child_process";
import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { createClient as createHttpClient } from "@reparto/sdk";
import {
  createClient,
  defineFunction,
  Fail,
  json,
  Retry,
  Schedules,
  Worker,
  type RunOptions,
} from "@reparto/sdk/node";
import { call, FakeClient, startBalancer } from "@reparto/sdk/testing";
import { expect, test, vi } from "vitest";
import { authFile, balancer, client, directory, echo, logger, worker } from "./setup.js";

const offline = createClient({ balancer: "127.0.0.1:2" });
const first = (items: AsyncIterable<unknown>) => items[Symbol.asyncIterator]().next();

test.each<[string, string, (options: never) => unknown]>([
  ["balancr", "balancer", (o) => createClient(o)],
  ["baseURL", "baseUrl", (o) => createHttpClient(o)],
  ["drain_timeout", "drainTimeout", (o) => new Worker(o)],
  ["serverName", "servername", (o) => new Worker({ tls: o })],
  ["signls", "signals", (o) => new Worker().run(o)],
  ["timeoutMs", "timeout", (o) => offline.submit("f", "", o)],
  ["attempts", "maxAttempts", (o) => offline.enqueue("f", "", o)],
  ["jobId", "id", (o) => offline.enqueue("f", "", o)],
  ["data", "input", (o) => offline.enqueueAll([{ function: "f", ...(o as object) }])],
  ["pattern", "cron", (o) => new Schedules(offline).put(o)],
  ["tz", "timeZone", (o) => new Schedules(offline).put(o)],
  ["dealy", "delay", (o) => offline.run("f", "", o)],
  ["inital", "initial", (o) => offline.enqueue("f", "", { backoff: o })],
  ["func", "function", (o) => offline.enqueue("f", "", { onFinish: o })],
  ["singal", "signal", (o) => offline.wait("a", o)],
  ["singal", "signal", (o) => offline.get("a", o)],
  ["singal", "signal", (o) => offline.cancel("a", o)],
  ["singal", "signal", (o) => offline.retry("a", o)],
  ["singal", "signal", (o) => first(offline.watch(["a"], o))],
  ["status", "state", (o) => first(offline.list(o))],
  ["inputs", "input", (o) => defineFunction("f", o)],
  ["afterMs", "after", (o) => new Retry("", o)],
  ["caused", "cause", (o) => new Fail("X", "", o)],
  ["attempts", "attempt", (o) => call(echo, "", o)],
  ["arg", "args", (o) => startBalancer(o)],
])("the option %s is refused in favour of %s (%#)", async (typo, name, use) => {
  await expect(async () => use({ [typo]: 1 } as never)).rejects.toThrow(`"${typo}": did you mean ${name}?`);
});

test("options that another call would obey are refused, like values that are no options", async () => {
  for (const early of [{ delay: 1 }, { runAt: new Date() }, { after: "a" }])
    await expect(offline.submit("f", "", early as never)).rejects.toThrow("use enqueue");
  await expect(offline.run("f", "", { timeout: 1 } as never)).rejects.toThrow("timeToLive");
  await expect(offline.cancel("a", { dryRun: true } as never)).rejects.toThrow('no option "dryRun"');
  await expect(first(offline.list({ view: "k" } as never))).rejects.toThrow("use signal, state, function");
  await expect(offline.submit("f", "", 5000 as never)).rejects.toThrow("pass an object");
  await expect(offline.wait("a", AbortSignal.abort() as never)).rejects.toThrow("pass { signal }");
  await expect(offline.submit("f", "", { metadata: new Map() as never })).rejects.toThrow("fromEntries");
});

test("one object serves enqueue and wait, and times may have several units", async () => {
  const b = await balancer();
  worker(b.grpc, { echo });
  const c = client(b.grpc);
  const options: RunOptions = { id: "a", priority: 1, wait: "1m" };
  expect((await c.wait(await c.enqueue("echo", "x", options), options)).text()).toBe("x");
  const { enqueuedAt, runAt } = await c.get(await c.enqueue("echo", "", { delay: "1d2h 30m" }));
  expect(Math.round((+runAt! - +enqueuedAt!) / 60_000)).toBe(26 * 60 + 30);
  for (const delay of ["", "1", "1h30", "h", "x1h", "-1s", "1..2s"])
    await expect(c.enqueue("echo", "", { delay } as never)).rejects.toThrow("invalid delay");
});

test("one object serves a client and a worker, and another the calls about a task", async () => {
  const b = await balancer();
  const settings = { slots: 2, connectTimeout: 90_000 };
  worker(b.grpc, { echo }, settings);
  const c = client(b.grpc, "grpc", settings);
  const options: RunOptions = { id: "a", priority: 1 };
  await c.run("echo", "x", options);
  expect(await c.get("a", options)).toMatchObject({ state: "succeeded" });
});

test("one object serves all calls about tasks, and each warns once of what it may be expected to obey", async () => {
  const warn = vi.fn();
  const c = new FakeClient({ logger: { ...logger, warn } }).task("echo", echo);
  const options = { key: "acme", timeout: "30s", retention: "1h", signal: undefined } as const;
  for (let i = 0; i < 2; i++) {
    await c.submit("echo", "", options);
    await c.retry((await c.cancel(await c.enqueue("none", "", options), options)).id, options);
    await first(c.list(options));
  }
  expect(warn.mock.calls.map(([line]) => line.split(":")[0])).toEqual([
    "submit ignores the option retention",
    ...["enqueue", "this call", "retry", "list"].map((call) => `${call} ignores the option timeout`),
  ]);
  const shared = { baseUrl: "http://127.0.0.1:2", balancer: "127.0.0.1:2", slots: 2 };
  expect(() => createHttpClient(shared)).not.toThrow();
  expect(new Retry("busy", Object.assign(new Error(), { code: "EBUSY" })).after).toBe(0);
});

test("no error grows with the input that it quotes", async () => {
  const long = "?".repeat(1 << 20) as never;
  const uses = [
    () => createClient({ balancer: long }),
    () => createHttpClient({ baseUrl: long }),
    () => json({ [long]: NaN }),
    () => first(offline.list({ state: long })),
    ...[{ [long]: 1 }, { delay: long }, { runAt: long }, { priority: long }, { metadata: { [long]: 1 } }].map(
      (options) => () => offline.enqueue("f", "", options as never),
    ),
  ];
  for (const use of uses) await expect(async () => use()).rejects.toThrow(/^.{20,400}$/);
});

test.each(["grpc", "http"] as const)("an address may lack its scheme and its host (%s)", async (port) => {
  const { host, port: number } = new URL((await balancer())[port]);
  for (const address of [host, `:${number}`, `HTTP://${host}/`, ` ${host}\n`])
    expect(await client(address, port).enqueue("f", "", { id: "a" })).toBe("a");
});

test.each([
  ["UTF-8", (text: string) => Buffer.from(text)],
  ["UTF-16LE", (text: string) => Buffer.from(text, "utf16le")],
  ["UTF-16BE", (text: string) => Buffer.from(text, "utf16le").swap16()],
])("token and PEM files may be in %s with a byte order mark", async (_, encode) => {
  const cwd = directory();
  const request =
    "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=test -keyout key -out cert";
  execFileSync("openssl", [...request.split(" "), "-addext", "subjectAltName=DNS:localhost"], {
    cwd,
    stdio: "pipe",
  });
  const saved = (text: string) => encode(`\ufeff${text.replaceAll("\n", "\r\n")}`);
  const [cert, key] = ["cert", "key"].map((name) => saved(readFileSync(`${cwd}/${name}`, "utf8")));
  writeFileSync(`${cwd}/token`, saved("shop\n"));
  const b = await balancer(
    `--tls-cert=${cwd}/cert`,
    `--tls-key=${cwd}/key`,
    authFile({ shop: { submit: ["f"] } }),
  );
  const options = { tokenFile: `${cwd}/token`, tls: { ca: [cert!], cert, key }, connectTimeout: 10_000 };
  const c = client(`:${new URL(b.grpc).port}`, "grpc", options);
  expect(await c.enqueue("f", "", { id: "a" })).toBe("a");
  expect(() => createClient({ tls: { ca: "ca.pem" } })).toThrow("invalid tls.ca");
});

test("while a token file is being replaced, the last token is used", async () => {
  const tokenFile = `${directory()}/token`;
  const warn = vi.fn();
  const c = client((await balancer(authFile({ shop: { submit: ["f"] } }))).grpc, "grpc", {
    tokenFile,
    logger: { ...logger, warn },
  });
  for (const content of ["shop", "", "\0\0", undefined]) {
    if (content === undefined) rmSync(tokenFile);
    else writeFileSync(tokenFile, content);
    await c.enqueue("f", "");
  }
  expect(warn.mock.calls.filter(([line]) => line.includes(tokenFile))).toHaveLength(1);
});

test.each(["grpc", "http"] as const)("a withheld result is an error (%s)", async (port) => {
  const b = await balancer(authFile({ shop: { submit: ["echo"], work: ["echo"] }, ops: { observe: true } }));
  worker(b.grpc, { echo }, { token: "shop" });
  await client(b[port], port, { token: "shop" }).run("echo", "x", { id: "a" });
  await expect(client(b[port], port, { token: "ops" }).wait("a")).rejects.toMatchObject({
    reason: "CONTENT_WITHHELD",
  });
});
