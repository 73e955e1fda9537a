// A worker for the gRPC method /test.A/Do. It speaks the protocol itself, since the SDK's workers serve no methods.

import { create, fromBinary, toBinary } from "@bufbuild/protobuf";
import { AnySchema, StringValueSchema } from "@bufbuild/protobuf/wkt";
import { createClient } from "@connectrpc/connect";
import { createGrpcTransport, Http2SessionManager } from "@connectrpc/connect-node";
import { createWritableIterable } from "@connectrpc/connect/protocol";
import { onTestFinished } from "vitest";
import { WorkerService, type AssignTask } from "../src/gen/reparto/v1/worker_pb.js";
import { StatusSchema } from "../src/gen/status_pb.js";

const METADATA = {
  "rpc:x-a-bin": "AP8",
  "rpc:x-a-bin#2": "AQ",
  "rpc:x-b": "2",
  "rpc:x-b#2": "1",
  "rpc-trailer:x-t": "1",
  "rpc-trailer:x-t-bin": "/g",
};
const DETAIL = toBinary(AnySchema, create(AnySchema, { typeUrl: "a/b", value: Uint8Array.of(1) }));

const textOf = (task: AssignTask) => fromBinary(StringValueSchema, task.payload).value;

/** Answers with the request and its metadata, unless the request says otherwise. */
function resultOf(task: AssignTask) {
  const text = textOf(task);
  delete task.metadata["rpc:accept-encoding"]; // grpc-js adds it to a plain call
  const resultMetadata = text === "headers" || text === "details" ? METADATA : {};
  if (text === "fail" || text === "details") {
    const status = create(StatusSchema, {
      code: 5,
      message: "100% ñ",
      details: text === "fail" ? [] : [DETAIL],
    });
    return { failure: { reason: "RPC_STATUS", status: toBinary(StatusSchema, status) }, resultMetadata };
  }
  const seen =
    text === "deadline"
      ? Math.round(Number(task.timeRemainingMs) / 1e6)
      : Object.entries(task.metadata).sort();
  const value = text && text.slice(0, 10) + JSON.stringify(seen);
  return { result: toBinary(StringValueSchema, create(StringValueSchema, { value })), resultMetadata };
}

/** Resolves once the worker is registered. It counts the calls with the text "hang", which it never answers. */
export async function probeWorker(baseUrl: string, token: string) {
  const seen = { hanging: 0, cancelled: 0 };
  const sessionManager = new Http2SessionManager(baseUrl);
  onTestFinished(() => sessionManager.abort());
  const frames = createWritableIterable<object>();
  const send = (frame: object) => void frames.write(frame).catch(() => {});
  send({ register: { workerId: "probe", functions: ["/test.A/Do"], slots: 64 } });
  const stub = createClient(WorkerService, createGrpcTransport({ baseUrl, sessionManager }));
  const { promise: registered, resolve, reject } = Promise.withResolvers<void>();
  async function serve() {
    for await (const frame of stub.work(frames, { headers: { authorization: `Bearer ${token}` } })) {
      resolve();
      seen.cancelled += frame.cancelTasks.length;
      const answered = frame.assignTasks.filter((task) => textOf(task) !== "hang");
      seen.hanging += frame.assignTasks.length - answered.length;
      const taskResults = answered.map((task) => ({
        taskId: task.taskId,
        token: task.token,
        attempt: task.attempt,
        ...resultOf(task),
      }));
      if (taskResults.length > 0) send({ taskResults });
    }
  }
  serve().catch(reject);
  await registered;
  return seen;
}
