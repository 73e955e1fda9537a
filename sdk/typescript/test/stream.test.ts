// Calls that stream. The exam has the rows for a broken gRPC stream.

import { Readable } from "node:stream";
import { Code, ConnectError } from "@connectrpc/connect";
import { createClient as createHttpClient } from "@reparto/sdk";
import { defineFunction, Retry, TaskFailed, type Client, type TaskHandler } from "@reparto/sdk/node";
import { FakeClient } from "@reparto/sdk/testing";
import { describe, expect, onTestFinished, test } from "vitest";
import { Health } from "../src/gen/health_pb.js";
import { TaskService } from "../src/gen/reparto/v1/task_pb.js";
import { fake, refusal } from "./fake.js";
import { all, balancer, client, echo, gate, logger, node, proxy, worker } from "./setup.js";

describe.each(["grpc", "http", "fake"] as const)("by %s", (port) => {
  async function start(handlers: Record<string, TaskHandler>): Promise<Client> {
    if (port === "fake") {
      const c = new FakeClient({ logger });
      onTestFinished(() => c.close());
      for (const [name, handler] of Object.entries(handlers)) c.task(name, handler);
      return c;
    }
    const b = await balancer();
    worker(b.grpc, handlers, { slots: 8 });
    return client(b[port], port);
  }

  test("pieces come while the handler runs, and their text has whole characters", async () => {
    const seen = gate();
    const c = await start({
      async bytewise(task, context) {
        for (const byte of Buffer.from(task.json() as string)) {
          await context.emit(Uint8Array.of(byte));
          context.log("no piece");
          await seen.handler(task, context);
        }
        await context.emit("");
        return "3";
      },
    });
    const bytewise = defineFunction<string, string>("bytewise", { output: (n) => `${Number(n)} letters` });
    const answer = c.stream(bytewise, "añ✓");
    const pieces = [];
    for await (const piece of answer) {
      seen.release();
      pieces.push(piece);
    }
    expect(pieces.map((piece) => piece.text())).toEqual(["a", "", "ñ", "", "", "✓", ""]);
    expect(Buffer.concat(pieces.map((piece) => piece.bytes())).toString()).toBe("añ✓");
    expect((await answer.result()).json()).toBe("3 letters");
    await expect(all(answer)).rejects.toThrow("read already");
    expect((await c.stream(bytewise, "abc").result()).json()).toBe("3 letters");
  });

  test("a task is retried only before its first piece, and fails in the loop", async () => {
    const c = await start({
      async flaky(task, { emit }) {
        if (task.attempt > 1) await emit(`{"attempt": ${task.attempt}}`);
        throw new Retry("busy", { after: 1 });
      },
      large: (_, { emit }) => emit(new Uint8Array(16385)),
    });
    const answer = c.stream("flaky", "", { maxAttempts: 5, idempotent: true });
    const values: unknown[] = [];
    const read = async () => {
      for await (const piece of answer) values.push(piece.json());
    };
    await expect(read()).rejects.toBeInstanceOf(TaskFailed);
    expect(values).toEqual([{ attempt: 2 }]);
    await expect(answer.result()).rejects.toThrow("busy");
    await expect(all(c.stream("large", ""))).rejects.toThrow(/16385 bytes/);
  });

  test("a stalled loop slows only its handler, and break cancels that", async () => {
    let [emitted, ended] = [0, false];
    const c = await start({
      echo,
      async flood(_, { emit }) {
        try {
          for (; ; emitted += 16384) await emit(new Uint8Array(16384));
        } finally {
          ended = true;
        }
      },
    });
    const answer = c.stream("flood", "");
    for await (const piece of answer) {
      expect(piece.bytes()).toHaveLength(16384);
      for (let before = -1; before !== emitted;) {
        before = emitted;
        expect(before).toBeLessThan(64 << 20);
        for (let i = 0; i < 20; i++) expect((await c.stream("echo", "hi").result()).text()).toBe("hi");
        expect((await c.submit("echo", "hi")).text()).toBe("hi");
      }
      await expect(answer.result()).rejects.toThrow("after the loop");
      break;
    }
    await expect(answer.result()).rejects.toMatchObject({ reason: "CANCELLED" });
    await expect.poll(() => ended).toBe(true);
  });

  test.each(["signal", "return", "destroy", "close"])("%s cancels a silent handler", async (how) => {
    const held = gate();
    const c = await start({
      once: (task, context) => context.emit("a").then(() => held.handler(task, context)),
    });
    const controller = new AbortController();
    const answer = c.stream("once", "", { signal: controller.signal });
    const pieces = answer[Symbol.asyncIterator]();
    expect((await pieces.next()).value.text()).toBe("a");
    await held.entered();
    const waiting = how === "destroy" ? undefined : pieces.next().catch((error: unknown) => error);
    if (how === "signal") controller.abort({ reason: "MINE" });
    if (how === "return") await pieces.return!();
    if (how === "destroy") Readable.from(pieces).resume().destroy();
    if (how === "close") c.close();
    await expect.poll(() => held.signals[0]!.aborted).toBe(true);
    const reason = { signal: "MINE", close: "CLIENT_CLOSED" }[how] ?? "CANCELLED";
    await expect(answer.result()).rejects.toMatchObject({ reason });
    if (waiting) expect(await waiting).toMatchObject({ reason });
    held.release();
  });

  test("what can't stream is refused", async () => {
    const c = await start({ echo });
    expect(() => c.stream("echo", "", { id: "mine" } as never)).toThrow("can't have an id");
    expect(() => c.stream("echo", "", { retention: "1h" } as never)).toThrow("use enqueue or run");
    expect(() => c.stream("echo", new Blob(["x"]))).toThrow("can't upload a Blob");
    // Far above its limit, the HTTP port may reset the connection before the client reads the refusal.
    for (const size of port === "http" ? [4 << 20] : [4 << 20, 20 << 20])
      await expect(all(c.stream("echo", new Uint8Array(size)))).rejects.toMatchObject({
        reason: "PAYLOAD_TOO_LARGE",
      });
  });
});

test.each(["grpc", "http"] as const)("by %s, a cut after a piece is STREAM_BROKEN", async (port) => {
  const [b, held] = [await balancer(), gate()];
  worker(b.grpc, { once: (task, context) => context.emit("a").then(() => held.handler(task, context)) });
  const network = await proxy(b[port]);
  const pieces = client(network.url, port).stream("once", "", { idempotent: true })[Symbol.asyncIterator]();
  await pieces.next();
  network.cut();
  await expect(pieces.next()).rejects.toMatchObject({ code: Code.DataLoss, reason: "STREAM_BROKEN" });
  await expect.poll(() => held.signals.map((signal) => signal.aborted)).toEqual([true]);
  held.release();
});

test("an abandoned iterator cancels its task once it is collected", async () => {
  const [b, held] = [await balancer(), gate()];
  worker(b.grpc, { once: (task, context) => context.emit("a").then(() => held.handler(task, context)) });
  const program = `
    import { createClient } from "@reparto/sdk/node";
    const answer = createClient({ balancer: "${b.grpc}" }).stream("once", "");
    await (() => answer[Symbol.asyncIterator]().next())();
    setInterval(() => (gc(), answer), 10);`;
  node("--expose-gc", "--input-type=module", "-e", program);
  await expect.poll(() => held.signals.map((signal) => signal.aborted)).toEqual([true]);
  held.release();
});

test("by HTTP, break cancels the task also after a garbage collection", async () => {
  const [b, held] = [await balancer(), gate()];
  worker(b.grpc, { once: (task, context) => context.emit("a").then(() => held.handler(task, context)) });
  const program = `
    import { setImmediate } from "node:timers/promises";
    import { createClient } from "@reparto/sdk";
    for await (const piece of createClient({ baseUrl: "${b.http}" }).stream("once", "")) {
      for (let i = 0; i < 3; i++) await setImmediate().then(gc);
      break;
    }`;
  expect(await node("--expose-gc", "--input-type=module", "-e", program).ended).toBe(0);
  await expect.poll(() => held.signals.map((signal) => signal.aborted)).toEqual([true]);
  held.release();
});

test("a proxy without a balancer does not get the task", async () => {
  let checks = 0;
  const { url } = await fake((router) =>
    router
      .service(Health, {
        check() {
          if (++checks < 3) throw new ConnectError("no healthy upstream", Code.Unavailable);
          return {};
        },
      })
      .service(TaskService, {
        async *streamCall() {
          if (checks === 3) throw refusal(Code.Unavailable, "DRAINING");
          yield { outcome: { result: Buffer.from(`${checks}`) } };
        },
      }),
  );
  expect((await client(url).stream("f", "").result()).text()).toBe("4");
});

test("by HTTP, a 404 says which port to use", async () => {
  const b = await balancer();
  const hidden: typeof fetch = (url, init) => fetch((url as string).replace("/reparto.v1", "/no/such"), init);
  const c = createHttpClient({ baseUrl: b.http, fetch: hidden, logger });
  await expect(c.stream("f", "").result()).rejects.toThrow("baseUrl the HTTP port");
});

test("the span, beforeSend and the options reach the handler", async () => {
  const b = await balancer();
  worker(b.grpc, { show: (task) => `${task.key}/${task.priority}/${task.metadata.traceparent}` });
  const ended: unknown[] = [];
  const span = { inject: () => ({ traceparent: "mine" }), end: (outcome: unknown) => ended.push(outcome) };
  const c = client(b.grpc, "grpc", {
    tracing: { send: () => span } as never,
    beforeSend: (task) => void (task.key = "acme"),
  });
  const result = await c.stream("show", "", { priority: 2 }).result();
  expect(result.text()).toBe("acme/2/mine");
  expect(ended).toEqual([result]);
});
