// The program of threadDialer's thread. It passes frames on, and adds heartbeats while the main
// thread sends nothing, for up to stallTimeout.

import { parentPort } from "node:worker_threads";
import { create } from "@bufbuild/protobuf";
import { fromCall } from "../errors.js";
import { WorkRequestSchema, type WorkRequest } from "../gen/reparto/v1/worker_pb.js";
import { Addresses } from "../grpc/addresses.js";
import { Outbox } from "../grpc/outbox.js";
import { Queue } from "../queue.js";
import { directDialer, heartbeatMs, sharedNow, type RelayEvent, type RelayRequest } from "./stream.js";

const addressesByUrl = new Map<string, Addresses>();

parentPort!.on("message", async ({ endpoint, stallTimeout, port }: RelayRequest) => {
  const addresses = addressesByUrl.get(endpoint.url) ?? new Addresses();
  addressesByUrl.set(endpoint.url, addresses);
  const post = (event: RelayEvent) => port.postMessage(event);
  const ended = new AbortController();
  const queue = new Queue<WorkRequest | null>();
  const outbox: Outbox<WorkRequest> = new Outbox(() => {
    if (queue.peek() === null) outbox.close();
    return queue.shift() ?? undefined;
  });
  let heardAt = 0;
  let heartbeats: NodeJS.Timeout | undefined;

  async function* frames() {
    post({ kind: "open" });
    yield* outbox;
  }

  function beat() {
    if (performance.now() - heardAt > stallTimeout) return;
    queue.push(create(WorkRequestSchema, { heartbeat: {} }));
    outbox.wake();
  }

  port.on("close", () => ended.abort());
  port.on("message", (frame: WorkRequest | null) => {
    heardAt = performance.now();
    heartbeats?.refresh();
    queue.push(frame);
    outbox.wake();
  });
  try {
    for await (const frame of directDialer(endpoint, addresses).work(frames(), ended.signal)) {
      if (frame.ack) heartbeats ??= setInterval(beat, heartbeatMs(frame.ack));
      post({ kind: "frame", frame, readAt: sharedNow() });
    }
    post({ kind: "end" });
  } catch (error) {
    const { code, reason, message, metadata } = fromCall(error);
    post({ kind: "error", code, reason, message, metadata });
  } finally {
    clearInterval(heartbeats);
    outbox.close();
  }
});

parentPort!.postMessage("loaded");
