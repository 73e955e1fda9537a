// The clock stands still in these tests, so a client counts as busy on any machine.

import { once } from "node:events";
import { constants, createServer, type IncomingHttpHeaders, type ServerHttp2Stream } from "node:http2";
import type { AddressInfo } from "node:net";
import { setImmediate as turn } from "node:timers/promises";
import { fromBinary, type DescMessage } from "@bufbuild/protobuf";
import { Code } from "@connectrpc/connect";
import type { ClientOptions } from "@reparto/sdk/node";
import { expect, onTestFinished, test, vi } from "vitest";
import { TaskService } from "../src/gen/reparto/v1/task_pb.js";
import { AdminService } from "../src/gen/server_info_pb.js";
import { frameOf, PREFIX_BYTES } from "../src/grpc/frames.js";
import { RELEASE } from "../src/release.js";
import { authFile, balancer, client, node } from "./setup.js";

const { enqueue, enqueueStream } = TaskService.method;
type Action = (stream: ServerHttp2Stream) => unknown;

function stopClock(): void {
  vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout", "performance"] });
  onTestFinished(() => void vi.useRealTimers());
}

function endWith(code: number): Action {
  return (stream) =>
    stream.once("wantTrailers", () => stream.sendTrailers({ "grpc-status": `${code}` })).end();
}

const confirm: Action = (stream) => stream.write(frameOf(enqueue.output, {}));

/** Starts a server that stores each task. Only a task of "spoil" on a stream gets `spoil` instead. */
async function serve({ open = confirm, spoil = confirm } = {}, options: ClientOptions = {}) {
  const seen: { id: string; fresh: boolean; streamed: boolean; token?: string }[] = [];
  const streams: ServerHttp2Stream[] = [];
  const server = createServer().on("stream", (stream: ServerHttp2Stream, headers: IncomingHttpHeaders) => {
    const streamed = headers[":path"]!.endsWith("/EnqueueStream");
    stream.respond({ ":status": 200, "content-type": "application/grpc" }, { waitForTrailers: true });
    stream.on("error", () => {}).on("end", () => stream.writableEnded || endWith(0)(stream));
    stream.on("data", (frame: Buffer) => {
      if (headers[":path"]!.endsWith("/GetServerInfo"))
        return void stream.write(frameOf(AdminService.method.getServerInfo.output, { features: [RELEASE] }));
      const [task] = fromBinary(enqueue.input, frame.subarray(PREFIX_BYTES)).tasks;
      if (task) seen.push({ id: task.taskId, fresh: task.freshId, streamed, token: headers.authorization });
      if (streamed && task?.function === "spoil") spoil(stream);
      else stream.write(frameOf(enqueue.output, { results: task ? [{}] : [] }));
    });
    if (!streamed) return;
    streams.push(stream);
    open(stream);
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => void server.close());
  stopClock();
  const c = client(`http://127.0.0.1:${(server.address() as AddressInfo).port}`, "grpc", options);
  for (let i = 0; i < 40; i++) await c.enqueue("f", "");
  return { c, seen, streams };
}

/** Lets time pass until the condition holds. */
async function advanceUntil(condition: () => boolean): Promise<void> {
  while (!condition()) {
    vi.advanceTimersByTime(1);
    await turn();
  }
}

test("the messages of both calls have the same fields", () => {
  const fieldsOf = ({ fields }: DescMessage) => fields.map(({ proto }) => proto);
  expect(fieldsOf(enqueueStream.input)).toEqual(fieldsOf(enqueue.input));
  expect(fieldsOf(enqueueStream.output)).toEqual(fieldsOf(enqueue.output));
});

test("a balancer stores and refuses the tasks of a busy client, each by itself", async () => {
  const { grpc } = await balancer(authFile({ app: { submit: ["f"] } }));
  stopClock();
  const c = client(grpc, "grpc", { token: "app" });
  for (let i = 0; i < 40; i++) await c.enqueue("f", `${i}`, { id: `t${i}` });
  await expect(c.enqueue("f", "other", { id: "t39" })).rejects.toMatchObject({ reason: "TASK_ID_CONFLICT" });
  await expect(c.enqueue("g", "")).rejects.toMatchObject({ reason: "MAY_NOT_SUBMIT" });
  expect(await c.get(await c.enqueue("f", "x".repeat(1 << 20)))).toMatchObject({ function: "f" });
});

test("a busy process exits without closing its client", async () => {
  const program = `
    import { createClient } from "@reparto/sdk/node";
    performance.now = () => 1;
    const client = createClient({ balancer: process.argv[1], connectTimeout: 90_000 });
    for (let i = 0; i < 40; i++) await client.enqueue("f", "");`;
  expect(await node("--input-type=module", "-e", program, (await balancer()).grpc).ended).toBe(0);
});

test("an idle stream closes in order", async () => {
  const { c, seen, streams } = await serve();
  expect([seen[15]!.streamed, seen[39]!.streamed]).toEqual([false, true]);
  vi.advanceTimersByTime(50);
  await once(streams[0]!, "close");
  expect(streams[0]!.rstCode).toBe(constants.NGHTTP2_NO_ERROR);
  await c.enqueue("f", "");
  expect(seen[40]!.streamed).toBe(false);
});

test("a busy stream is replaced after 10 s", async () => {
  const { c, seen, streams } = await serve();
  for (let i = 0; i < 300; i++) {
    vi.advanceTimersByTime(40);
    await c.enqueue("f", "");
  }
  expect([streams.length, seen.length]).toEqual([2, 340]);
});

test.each<[string, Action]>([
  ["refused", endWith(Code.Unimplemented)],
  ["never confirmed", () => {}],
])("a stream that is %s delays no task, and is not tried again at once", async (_, open) => {
  const { seen, streams } = await serve({ open });
  expect([streams.length, seen.filter(({ streamed }) => !streamed).length]).toEqual([1, 40]);
});

test.each<[string, Action]>([
  ["a reset", (stream) => stream.close(constants.NGHTTP2_INTERNAL_ERROR)],
  ["a cut connection", (stream) => stream.session!.destroy()],
  ["an end without an answer", endWith(0)],
  ["a revoked token", endWith(Code.Unauthenticated)],
  ["silence", () => {}],
])("after %s, the task is repeated with its ID in a unary call", async (_, spoil) => {
  const { c, seen } = await serve({ spoil });
  const stored = c.enqueue("spoil", "");
  await advanceUntil(() => seen.length > 41);
  const id = await stored;
  expect(seen.slice(40, 42)).toEqual([
    { id, fresh: true, streamed: true },
    { id, fresh: false, streamed: false },
  ]);
});

test("a refusal of the request reaches its caller", async () => {
  const { c } = await serve({ spoil: endWith(Code.ResourceExhausted) });
  await expect(c.enqueue("spoil", "")).rejects.toMatchObject({ code: Code.ResourceExhausted });
});

test("other calls pass an unanswered one, whose abort cancels the stream", async () => {
  const { c, seen, streams } = await serve({ spoil() {} });
  const leave = new AbortController();
  const slow = c.enqueue("spoil", "", { signal: leave.signal });
  await once(streams[0]!, "data");
  await c.enqueue("f", "");
  expect(seen[41]!.streamed).toBe(false);
  const closed = once(streams[0]!, "close");
  leave.abort(new Error("left"));
  await expect(slow).rejects.toThrow("left");
  await closed;
});

test("a new token applies to the next task", async () => {
  let token = "old";
  const { c, seen } = await serve({}, { token: () => token });
  token = "new";
  await c.enqueue("f", "");
  expect(seen.slice(39)).toMatchObject([
    { streamed: true, token: "Bearer old" },
    { streamed: false, token: "Bearer new", fresh: true },
  ]);
});
