import { createHash } from "node:crypto";
import { writeFileSync } from "node:fs";
import { Code, Fail, json, Retry, TaskFateUnknown, type SubmitOptions } from "@reparto/sdk/node";
import { describe, expect, test } from "vitest";
import { balancer, client, directory, echo, gate, proxy, worker } from "./setup.js";

/** A privileged port on which nothing listens. */
const NOWHERE = "http://127.0.0.1:2";

describe.each(["grpc", "http"] as const)("the client for %s", (port) => {
  async function start(handlers: Parameters<typeof worker>[1], ...args: string[]) {
    const b = await balancer(...args);
    worker(b.grpc, handlers);
    const network = await proxy(b[port]);
    return { network, c: client(network.url, port) };
  }

  test.each(["submit", "run"] as const)("%s returns results and throws failures", async (method) => {
    const { c } = await start({
      second(task) {
        if (task.attempt === 1) throw new Retry("busy", { after: 1 });
        return json([task.text(), task.metadata]);
      },
      fail: () => Promise.reject(new Fail("SOLD_OUT", "none left")),
    });
    const result = await c[method]("second", "größe", { id: "a", metadata: { k: "\ud800" } });
    expect(result).toMatchObject({ taskId: "a", attempt: 2 });
    expect(result.json()).toEqual(["größe", { k: "\ufffd" }]);
    await expect(c[method]("fail", "")).rejects.toMatchObject({
      name: "TaskFailed",
      reason: "SOLD_OUT",
      message: "none left",
    });
    await expect(c[method]("second", "", { maxAttempts: 1 })).rejects.toMatchObject({ retry: true });
  });

  test("what is too large names the flag", async () => {
    const { c } = await start({ grow: () => "x".repeat(1001) }, "--max-payload=1000");
    await expect(c.submit("grow", "")).rejects.toThrow("--max-payload");
    await expect(c.submit("grow", "x".repeat(1001))).rejects.toThrow("--max-payload");
    if (port === "grpc")
      await expect(c.enqueue("grow", "x".repeat(17 << 20))).rejects.toThrow("--max-payload");
  });

  test("the key reaches the balancer", async () => {
    const { c } = await start({ echo });
    const key = "k".repeat(128);
    await c.enqueue("echo", "", { id: "a", key });
    expect(await c.get("a")).toMatchObject({ key });
    await expect(c.submit("echo", "", { key: "a\nb" })).rejects.toMatchObject({ reason: "KEY" });
  });

  test("wait reports a superseded task", async () => {
    const limits = `${directory()}/limits`;
    writeFileSync(limits, "functions: {f: {on-limit: keep-latest}}");
    const { c } = await start({ echo }, `--functions=${limits}`);
    for (const id of ["a", "b"]) await c.enqueue("f", "", { id, key: "k" });
    await expect(c.wait("a")).rejects.toMatchObject({ code: Code.Canceled, reason: "SUPERSEDED" });
  });

  test("refusals have the balancer's code and reason", async () => {
    const { c } = await start({ echo }, "--max-payload=1000");
    await expect(c.submit("none", "", { failFast: true })).rejects.toMatchObject({
      code: Code.Unavailable,
      reason: "NO_WORKER",
    });
    await expect(c.submit("none", "", { timeout: 20 })).rejects.toMatchObject({ reason: "TASK_EXPIRED" });
    await expect(c.submit("echo", "x".repeat(1001))).rejects.toMatchObject({ reason: "PAYLOAD_TOO_LARGE" });
    await expect(c.wait("none")).rejects.toMatchObject({ reason: "TASK_NOT_FOUND", taskId: "none" });
  });

  test("a callback gets the result", async () => {
    const { c } = await start({ echo });
    await c.run("echo", "x", { id: "a", onFinish: { function: "echo", metadata: { room: "7" } } });
    const callback = await c.get((await c.get("a")).callbackId!);
    expect(callback.metadata).toMatchObject({ room: "7", "finished-task-id": "a" });
    expect((await c.wait(callback.id)).text()).toBe("x");
  });

  test.each(["submit", "enqueue"] as const)(
    "an invalid %s does not affect its neighbours",
    async (method) => {
      const { c } = await start({ echo });
      const send: (fn: string, input: string, options?: SubmitOptions) => Promise<unknown> =
        c[method].bind(c);
      const outcomes = await Promise.allSettled([
        send("echo", "x", { priority: 1.5 }),
        send("echo", "x", { attemptTimeout: "soon" as never }),
        send("echo", "x", { metadata: { n: 1 as never } }),
        send("echo", {} as never),
        send("no spaces", "x"),
        send("echo", "x"),
      ]);
      const names = outcomes.map((outcome) => (outcome.status === "rejected" ? outcome.reason.name : "ok"));
      expect(names).toEqual(["RangeError", "RangeError", "TypeError", "TypeError", "NoVerdict", "ok"]);
    },
  );

  test("misplaced options and very long times don't end in a hang", async () => {
    const { c } = await start({ echo });
    await expect(c.run("echo", "", { timeout: 1 } as never)).rejects.toThrow("AbortSignal.timeout");
    await expect(c.submit("echo", "", { delay: "1h" } as never)).rejects.toThrow("use enqueue");
    expect((await c.run("echo", "x", { wait: "30d" })).text()).toBe("x");
    await expect(c.submit("echo", new Blob([]), { timeout: "30d" })).rejects.toMatchObject({
      code: Code.InvalidArgument,
    });
  });

  test("an aborted signal and close cancel submitted tasks", async () => {
    const g = gate();
    const { c } = await start({ gate: g.handler });
    const controller = new AbortController();
    const aborted = c.submit("gate", "", { signal: controller.signal });
    await g.entered();
    controller.abort("enough");
    await expect(aborted).rejects.toBe("enough");
    await expect.poll(() => g.signals[0]!.aborted).toBe(true);
    const closed = c.submit("gate", "");
    await g.entered(2);
    c.close();
    await expect(closed).rejects.toMatchObject({ reason: "CLIENT_CLOSED" });
    await expect(c.enqueue("gate", "")).rejects.toMatchObject({ reason: "CLIENT_CLOSED" });
    await expect.poll(() => g.signals[1]!.aborted).toBe(true);
    g.release();
  });

  test("after a cut, run and watch go on and the fate of submit is unknown", async () => {
    const g = gate();
    const { c, network } = await start({ gate: g.handler });
    const running = c.run("gate", "", { id: "a", wait: 50 });
    const submitted = c.submit("gate", "").catch((error) => error);
    await g.entered(2);
    const states = [];
    for await (const { state } of c.watch(["a"])) {
      if (states.push(state) === 1) network.cut();
      else g.release();
    }
    expect(states.at(-1)).toBe("succeeded");
    expect(await submitted).toBeInstanceOf(TaskFateUnknown);
    expect((await running).text()).toBe("released");
    expect(g.signals).toHaveLength(2);
  });

  test("run goes on after a cut in the middle of the response", async () => {
    const noise = createHash("shake256", { outputLength: 1 << 20 }).digest();
    const { c, network } = await start({ noise: () => noise });
    network.cutAfterBytes = 300_000;
    expect(noise.equals((await c.run("noise", "")).bytes())).toBe(true);
    expect(network.cutAfterBytes).toBe(Infinity);
  });

  test("enqueued tasks can be listed, cancelled and retried", async () => {
    const { c } = await start({ echo });
    const ids = await Promise.all(
      Array.from({ length: 1100 }, (_, i) => c.enqueue("echo", `${i}`, { delay: "1h" })),
    );
    const listed = [];
    for await (const { id } of c.list({ state: "scheduled" })) listed.push(id);
    expect(listed.reverse()).toEqual(ids);
    const id = ids[7]!;
    expect(await c.cancel(id)).toMatchObject({ state: "cancelled" });
    await expect(c.wait(id)).rejects.toMatchObject({ reason: "TASK_CANCELLED" });
    await c.retry(id);
    expect((await c.wait(id)).text()).toBe("7");
    expect(await c.get(id)).toMatchObject({ state: "succeeded", finishedAt: expect.any(Date) });
  });

  test("tasks are listed by time and key, and finished ones deleted", async () => {
    const { c } = await start({ echo });
    for (const id of ["b", "c", "a"])
      await c.enqueue("echo", "", { id, key: id === "c" ? "" : "k", delay: "1h", failedRetention: "7d" });
    const listed = async (options: Parameters<typeof c.list>[0]) => {
      let ids = "";
      for await (const { id } of c.list(options)) ids += id;
      return ids;
    };
    expect([await listed({}), await listed({ order: "enqueued" })]).toEqual(["cba", "acb"]);
    await expect(listed({ order: "newest" as "id" })).rejects.toThrow(RangeError);
    await expect(c.delete("a")).rejects.toMatchObject({ reason: "TASK_NOT_FINISHED" });
    await c.cancel("a");
    expect(await listed({ order: "finished" })).toBe("a");
    await c.delete("a");
    expect(await listed({ key: "k" })).toBe("b");
    await expect(c.enqueue("echo", "", { failedRetention: "999d" })).rejects.toMatchObject({
      reason: "FAILED_RETENTION",
    });
  });

  test("without a balancer, calls end with connectTimeout or their signal", async () => {
    const c = client(NOWHERE, port, { connectTimeout: 50 });
    const error = { reason: "NO_CONNECTION", message: expect.stringContaining(NOWHERE) };
    await expect(c.submit("f", "")).rejects.toMatchObject(error);
    await expect(c.enqueue("f", "")).rejects.toMatchObject(error);
    await expect(c.run("f", "", { signal: AbortSignal.timeout(200) })).rejects.toMatchObject({
      name: "TimeoutError",
    });
  });

  test("the token is read again, and never crosses a network unencrypted", async () => {
    const file = `${directory()}/auth.yaml`;
    const tokens = [`sha256:${createHash("sha256").update("good").digest("hex")}`];
    writeFileSync(file, json({ principals: [{ name: "shop", tokens, submit: ["f"] }] }));
    let token = "bad";
    const c = client((await balancer(`--auth=${file}`))[port], port, { token: async () => token });
    await expect(c.run("f", "")).rejects.toMatchObject({ reason: "BAD_TOKEN" });
    token = "good";
    expect(await c.enqueue("f", "", { id: "a" })).toBe("a");
    expect(() => client("http://example.com", port, { token })).toThrow("unencrypted");
  });
});

test("10,000 submits that share a signal each get their own result", async () => {
  const b = await balancer();
  worker(b.grpc, { echo }, { prefetch: 1000 });
  const c = client(b.grpc);
  const { signal } = new AbortController();
  const payloads = Array.from({ length: 10_000 }, (_, i) => `${i}`);
  const results = await Promise.all(payloads.map((payload) => c.submit("echo", payload, { signal })));
  expect(results.map((result) => result.text())).toEqual(payloads);
});
