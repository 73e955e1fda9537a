// The SDK beside balancers of other versions.

import { readFileSync } from "node:fs";
import { Code, ConnectError } from "@connectrpc/connect";
import { expect, test } from "vitest";
import { TaskService } from "../src/gen/reparto/v1/task_pb.js";
import { WorkerService } from "../src/gen/reparto/v1/worker_pb.js";
import { AdminService } from "../src/gen/server_info_pb.js";
import { fake } from "./fake.js";
import { client, echo, worker } from "./setup.js";

const OLDEST = { info: {}, limits: {} };
const UNANNOUNCED = { info: { contractVersions: ["reparto.v1"] }, limits: { heartbeatIntervalMs: 10_000n } };
const ONLY_KEYS = {
  info: { ...UNANNOUNCED.info, features: ["keys"] },
  limits: { ...UNANNOUNCED.limits, features: ["keys"] },
};

async function start(version: { info?: object; limits: object }) {
  const state = { version, questions: 0, received: [] as string[], replaceAtEnqueue: false };
  const server = await fake((router) => {
    router.service(AdminService, {
      getServerInfo() {
        state.questions++;
        if (!state.version.info) throw new ConnectError("hidden", Code.PermissionDenied);
        return state.version.info;
      },
    });
    router.rpc(TaskService.method.enqueue, ({ tasks }) => {
      if (state.replaceAtEnqueue) {
        Object.assign(state, { version: OLDEST, replaceAtEnqueue: false });
        server.cut();
      } else state.received.push(...tasks.map((task) => task.taskId));
      return { results: tasks.map(({ taskId }) => ({ taskId })) };
    });
    router.rpc(TaskService.method.submitStream, async function* (frames) {
      yield { limits: state.version.limits };
      for await (const { tasks } of frames) {
        state.received.push(...tasks.map((task) => task.taskId));
        yield { outcomes: tasks.map(({ number }) => ({ number })) };
      }
    });
  });
  return { state, server, c: client(server.url) };
}

const missing = (feature: string) => ({
  code: Code.Unimplemented,
  reason: "FEATURE_MISSING",
  metadata: { feature },
  message: expect.stringContaining("update the balancer"),
});

test("an option that the balancer lacks is refused unsent, and its neighbours go on", async () => {
  const { c, state } = await start(OLDEST);
  await Promise.all([
    expect(c.enqueue("f", "", { key: "k" })).rejects.toMatchObject(missing("keys")),
    expect(c.enqueue("f", "", { onFinish: { function: "g" } })).rejects.toMatchObject(missing("callbacks")),
    expect(c.enqueue("f", "", { failedRetention: "7d" })).rejects.toMatchObject(missing("failed-retention")),
    expect(c.list({ key: "k" })[Symbol.asyncIterator]().next()).rejects.toMatchObject(missing("key-filter")),
    expect(c.list({ order: "finished" })[Symbol.asyncIterator]().next()).rejects.toMatchObject(
      missing("task-order"),
    ),
    c.enqueue("f", "", { id: "enqueued" }),
    expect(c.run("f", "", { key: "k" })).rejects.toMatchObject(missing("keys")),
    expect(c.submit("f", "", { key: "k" })).rejects.toMatchObject(missing("keys")),
    expect(c.submit("f", new Blob([]), { key: "k" })).rejects.toMatchObject(missing("keys")),
    c.submit("f", "", { id: "submitted" }),
  ]);
  expect(state.received.sort()).toEqual(["enqueued", "submitted"]);
});

test.each([UNANNOUNCED, ONLY_KEYS, { ...UNANNOUNCED, info: undefined }])(
  "a balancer that has an option, or hides its features, gets it (%#)",
  async (version) => {
    const { c, state } = await start(version);
    await c.enqueue("f", "");
    await c.submit("f", "", { key: "k" });
    expect(state.questions).toBe(0);
    await Promise.all(Array.from({ length: 2500 }, () => c.enqueue("f", "", { key: "k" })));
    expect(state).toMatchObject({ questions: 1, received: { length: 2502 } });
  },
);

test("announced features count, and not the version", async () => {
  const { c } = await start(ONLY_KEYS);
  await expect(c.enqueue("f", "", { onFinish: { function: "g" } })).rejects.toMatchObject(
    missing("callbacks"),
  );
});

test("after a reconnect to an older balancer, not even a repeat carries the option", async () => {
  const { c, state } = await start(ONLY_KEYS);
  await c.submit("f", "", { id: "a", key: "k" });
  state.replaceAtEnqueue = true;
  await expect(c.enqueue("f", "", { key: "k" })).rejects.toMatchObject({ cause: missing("keys") });
  await expect(c.submit("f", "", { key: "k", idempotent: true })).rejects.toMatchObject(missing("keys"));
  expect(state.received).toEqual(["a"]);
});

test("a call that the balancer lacks says what to update, and a Blob then travels in the message", async () => {
  const { c, state } = await start(OLDEST);
  const lacks = (name: string) => ({
    reason: "FEATURE_MISSING",
    message: expect.stringContaining(`does not have the call ${name}: update the balancer`),
  });
  await expect(c.run("f", "")).rejects.toMatchObject(lacks("RunTask"));
  await expect(c.watch(["a"])[Symbol.asyncIterator]().next()).rejects.toMatchObject(lacks("WatchTasks"));
  await c.enqueue("f", new Blob([new Uint8Array(1 << 20)]), { id: "a" });
  expect(state.received).toEqual(["a"]);
});

test("a worker enforces maxPayload if the balancer does not", async () => {
  const reasons: unknown[] = [];
  const { url } = await fake((router) =>
    router.rpc(WorkerService.method.work, async function* (frames) {
      const task = (size: number) => ({
        token: BigInt(size),
        function: "echo",
        payload: new Uint8Array(size),
        timeRemainingMs: 600_000n,
      });
      for await (const { register, taskResults } of frames) {
        if (register) yield { ack: {}, assignTasks: [task(10), task(11)] };
        reasons.push(...taskResults.map(({ failure }) => failure?.reason));
      }
    }),
  );
  worker(url, { echo }, { maxPayload: 10 });
  await expect.poll(() => reasons).toEqual([undefined, "PAYLOAD_TOO_LARGE_FOR_WORKER"]);
});

test("the SDK's part of admin.proto agrees with the contract", () => {
  const contract = readFileSync("../../proto/reparto/v1/admin.proto", "utf8");
  const response = /^message GetServerInfoResponse {.*?^}/ms.exec(contract)![0];
  const fields = readFileSync("proto/server_info.proto", "utf8").match(/^ .* = \d+;$/gm)!;
  for (const field of fields) expect(response).toContain(field);
});
