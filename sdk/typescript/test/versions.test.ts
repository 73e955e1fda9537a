// A balancer that is older than the SDK gets no task from a client, and none runs at a worker.

import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { Code, ConnectError, type ConnectRouter } from "@connectrpc/connect";
import { connectNodeAdapter } from "@connectrpc/connect-node";
import { Admin, Limits, Schedules, type Worker } from "@reparto/sdk/node";
import { describe, expect, onTestFinished, test } from "vitest";
import { TaskService } from "../src/gen/reparto/v1/task_pb.js";
import { WorkerService, type Register, type TaskResult } from "../src/gen/reparto/v1/worker_pb.js";
import { AdminService } from "../src/gen/server_info_pb.js";
import { RELEASE } from "../src/release.js";
import { fake } from "./fake.js";
import { all, client, echo, gate, proxy, worker } from "./setup.js";

const OLD = ["keys", "balancing", "forward"];
const NEW = [...OLD, RELEASE];

/** Announces `features`, accepts every task, and assigns one to each worker that registers. */
class Balancer {
  url = "";
  cut = () => {};
  questions = 0;
  /** GetServerInfo ends with this code, or only when its caller leaves. */
  fault?: Code | "hangs";
  abandonedQuestions = 0;
  /** Runs in place of the next Enqueue. */
  onEnqueue?: () => void;
  /** Of the task that it assigns. */
  token = 1n;
  /** The IDs of the tasks. */
  readonly received: string[] = [];
  readonly registrations: Register[] = [];
  readonly results: TaskResult[] = [];

  constructor(public features: string[]) {}

  async listen(port: "grpc" | "http" = "grpc"): Promise<this> {
    const routes = (router: ConnectRouter) => this.#route(router);
    if (port === "grpc") return Object.assign(this, await fake(routes));
    const server = createServer(connectNodeAdapter({ routes }));
    await once(server.listen(0, "127.0.0.1"), "listening");
    onTestFinished(() => server.close().closeAllConnections());
    this.url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
    return this;
  }

  #route(router: ConnectRouter): void {
    router.rpc(AdminService.method.getServerInfo, async (_, { signal }) => {
      this.questions++;
      if (this.fault === "hangs") {
        await once(signal, "abort");
        this.abandonedQuestions++;
      } else if (this.fault) throw new ConnectError("no answer", this.fault);
      return { features: this.features };
    });
    router.rpc(TaskService.method.enqueue, ({ tasks }) => {
      if (this.onEnqueue) this.onEnqueue();
      else this.received.push(...tasks.map((task) => task.taskId));
      return { results: tasks.map(({ taskId }) => ({ taskId })) };
    });
    router.rpc(TaskService.method.submit, ({ taskId }) => {
      this.received.push(taskId);
      return {};
    });
    routeStreams(router, this);
  }
}

function routeStreams(router: ConnectRouter, balancer: Balancer): void {
  router.rpc(TaskService.method.submitStream, async function* (frames) {
    yield { limits: { features: balancer.features } };
    for await (const { tasks } of frames) {
      balancer.received.push(...tasks.map((task) => task.taskId));
      yield { outcomes: tasks.map(({ number }) => ({ number })) };
    }
  });
  router.rpc(WorkerService.method.work, async function* (frames) {
    const { features, token } = balancer;
    const task = { token, function: "f", payload: new Uint8Array(11), timeRemainingMs: 600_000n };
    for await (const { register, taskResults, drain } of frames) {
      if (register) {
        balancer.registrations.push(register);
        const isBusy = register.running.length > 0 && features.includes(RELEASE);
        yield { ack: { features }, assignTasks: isBusy ? [] : [task] };
      }
      balancer.results.push(...taskResults);
      yield { ackedTokens: taskResults.map((result) => result.token), drain };
    }
  });
}

const sentence = (url: string) =>
  `the balancer at ${url} is older than ${RELEASE}, or shares its store with one that is: upgrade the balancers first`;

const refusal = (url: string) => ({
  name: "NoVerdict",
  code: Code.Unimplemented,
  reason: "FEATURE_MISSING",
  metadata: { feature: RELEASE },
  message: expect.stringContaining(sentence(url)) as string,
});

test("the name is that of the package's version", () => {
  const { version } = JSON.parse(readFileSync("package.json", "utf8")) as { version: string };
  expect(RELEASE.split(".")).toEqual(version.split(".").slice(0, 2));
});

describe.each(["grpc", "http"] as const)("a client by %s", (port) => {
  test("sends nothing to an old balancer until that is upgraded", async () => {
    const b = await new Balancer(OLD).listen(port);
    const c = client(b.url, port);
    const calls = [
      c.enqueue("f", ""),
      c.enqueue("f", new Blob([new Uint8Array(1 << 20)])),
      c.submit("f", ""),
      c.submit("f", new Blob([]), { timeout: "1h" }),
      c.stream("f", "").result(),
      c.run("f", ""),
      c.wait("a"),
      c.get("a"),
      all(c.output("a")),
      all(c.watch(["a"])),
      new Schedules(c).put({ id: "s", task: { function: "f" } }),
      new Limits(c).set("f", {}),
      new Admin(c).workers(),
    ];
    await Promise.all(calls.map((call) => expect(call).rejects.toMatchObject(refusal(b.url))));
    expect(b.received).toEqual([]);
    b.features = NEW;
    await c.enqueue("f", "", { id: "enqueued" });
    await c.submit("f", "", { id: "submitted" });
    expect(b.received).toEqual(["enqueued", "submitted"]);
  });

  test.each([undefined, Code.Unimplemented, Code.PermissionDenied])("asks once (code %s)", async (fault) => {
    const b = await new Balancer(fault ? OLD : NEW).listen(port);
    b.fault = fault;
    const c = client(b.url, port);
    const enqueued = Array.from({ length: 2500 }, () => c.enqueue("f", ""));
    await Promise.all([...enqueued, c.submit("f", new Blob([]))]);
    await c.enqueue("f", "");
    expect([b.questions, b.received.length]).toEqual([1, 2502]);
  });

  test("has no doubt about a task after a question that failed", async () => {
    const b = await new Balancer(NEW).listen(port);
    b.fault = Code.Unavailable;
    const c = client(b.url, port, { connectTimeout: 200 });
    const calls = [c.enqueue("f", ""), c.submit("f", new Blob([])), c.stream("f", "").result()];
    await Promise.all(calls.map((call) => expect(call).rejects.toMatchObject({ reason: "NO_CONNECTION" })));
    expect(b.received).toEqual([]);
  });

  test("ends a question with the timeouts and signals of its calls", async () => {
    const b = await new Balancer(NEW).listen(port);
    b.fault = "hangs";
    const c = client(b.url, port);
    const left = new AbortController();
    const aborted = expect(c.enqueue("f", "", { signal: left.signal })).rejects.toThrow("left");
    await expect.poll(() => b.questions).toBeGreaterThan(0);
    const timed = [c.submit("f", new Blob([]), { timeout: 50 }), c.stream("f", "", { timeout: 50 }).result()];
    await Promise.all(timed.map((call) => expect(call).rejects.toMatchObject({ reason: "NO_CONNECTION" })));
    left.abort(new Error("left"));
    await aborted;
    await expect.poll(() => b.questions - b.abandonedQuestions, { timeout: 20_000 }).toBe(0);
    expect(b.received).toEqual([]);
  });
});

test("after a reconnect to an old balancer, not even a repeat is sent", async () => {
  const b = await new Balancer(NEW).listen();
  const c = client(b.url);
  await c.submit("f", "", { id: "a" });
  b.onEnqueue = () => {
    Object.assign(b, { features: OLD, onEnqueue: undefined });
    b.cut();
  };
  await expect(c.enqueue("f", "")).rejects.toMatchObject({ cause: refusal(b.url) });
  await expect(c.submit("f", "", { idempotent: true })).rejects.toMatchObject(refusal(b.url));
  expect(b.received).toEqual(["a"]);
});

test("an unknown method is explained", async () => {
  const c = client((await fake(() => {})).url);
  const lacks = (name: string) => ({
    reason: "FEATURE_MISSING",
    message: expect.stringContaining(`does not have the call ${name}: update the balancer`) as string,
  });
  await expect(c.run("f", "")).rejects.toMatchObject(lacks("RunTask"));
  await expect(all(c.watch(["a"]))).rejects.toMatchObject(lacks("WatchTasks"));
});

test.each([{}, { stallTimeout: 60_000 }, { fault: Code.PermissionDenied }])(
  "a worker waits for the upgrade (%j)",
  async ({ fault, stallTimeout }: { fault?: Code; stallTimeout?: number }) => {
    const b = await new Balancer(OLD).listen();
    b.fault = fault;
    const warnings: string[] = [];
    const logger = { info() {}, warn: (line: string) => warnings.push(line) };
    const { handler, signals, release } = gate();
    const w = worker(b.url, { f: handler }, { logger, stallTimeout });
    let isReady = false;
    void w.ready.then(() => (isReady = true));
    await expect.poll(() => b.questions).toBeGreaterThan(1);
    expect([isReady, signals, b.registrations.length > 0]).toEqual([false, [], !!fault]);
    b.features = NEW;
    release();
    await expect.poll(() => b.results).toMatchObject([{ token: 1n }]);
    expect([signals.length, warnings]).toEqual([1, [expect.stringContaining(sentence(b.url))]]);
  },
);

test("a worker that waits for the upgrade stops without a further question", async () => {
  const b = await new Balancer(OLD).listen();
  const warned = new Promise<Worker>((resolve) => {
    const w = worker(
      b.url,
      { f: echo },
      { logger: { info() {}, warn: () => resolve(w) }, drainTimeout: "1h" },
    );
  });
  await (await warned).stop();
  expect(b.questions).toBe(1);
});

test.each([undefined, Code.PermissionDenied])(
  "a running task outlasts a reconnect to an old balancer (code %s)",
  async (fault) => {
    const current = await new Balancer(NEW).listen();
    const old = Object.assign(await new Balancer(OLD).listen(), { fault, token: 2n });
    const between = await proxy(current.url);
    const { handler, signals, release, entered } = gate();
    worker(between.url, { f: handler });
    await entered();
    between.target = old.url;
    between.cut();
    await expect.poll(() => old.questions).toBeGreaterThan(0);
    release();
    await expect.poll(() => old.questions).toBeGreaterThan(2);
    between.target = current.url;
    await expect.poll(() => current.results).toMatchObject([{ token: 1n }]);
    expect(Buffer.from(current.results[0]!.result).toString()).toBe("released");
    expect(current.registrations.at(-1)!.running).toMatchObject([{ token: 1n }]);
    expect([signals.length, old.results]).toEqual([1, []]);
  },
);

test("a worker enforces maxPayload if the balancer does not", async () => {
  const b = await new Balancer(NEW).listen();
  worker(b.url, { f: echo }, { maxPayload: 10 });
  await expect.poll(() => b.results).toMatchObject([{ failure: { reason: "PAYLOAD_TOO_LARGE_FOR_WORKER" } }]);
});

test("the SDK's part of admin.proto agrees with the contract", () => {
  const contract = readFileSync("../../proto/reparto/v1/admin.proto", "utf8");
  const response = /^message GetServerInfoResponse {.*?^}/ms.exec(contract)![0];
  const fields = readFileSync("proto/server_info.proto", "utf8").match(/^ .* = \d+;$/gm)!;
  for (const field of fields) expect(response).toContain(field);
});
