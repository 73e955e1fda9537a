// The program of threadDialer's thread. It passes frames on, and adds heartbeats while the main
// thread sends nothing, for up to stallTimeout.

import { parentPort } from "node:worker_threads";
import { create, toBinary } from "@bufbuild/protobuf";
import { decode } from "../codec/codec.js";
import { fromCall } from "../errors.js";
import { WorkRequestSchema, WorkResponseSchema } from "../gen/reparto/v1/worker_pb.js";
import { Addresses } from "../grpc/addresses.js";
import { ENCODED } from "../grpc/formats.js";
import { Outbox } from "../grpc/outbox.js";
import { Queue } from "../queue.js";
import { heartbeatMs, sharedNow, workStream, type RelayEvent, type RelayRequest } from "./stream.js";

const HEARTBEAT = toBinary(WorkRequestSchema, create(WorkRequestSchema, { heartbeat: {} }));

const addressesByUrl = new Map<string, Addresses>();

parentPort!.on("message", async ({ endpoint, stallTimeout, port }: RelayRequest) => {
  const addresses = addressesByUrl.get(endpoint.url) ?? new Addresses();
  addressesByUrl.set(endpoint.url, addresses);
  const post = (event: RelayEvent, ...moved: ArrayBuffer[]) => port.postMessage(event, moved);
  const ended = new AbortController();
  const queue = new Queue<Uint8Array | null>();
  const outbox: Outbox<Uint8Array> = new Outbox(() => {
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
    queue.push(HEARTBEAT);
    outbox.wake();
  }

  port.on("close", () => ended.abort());
  port.on("message", (frame: Uint8Array | null) => {
    heardAt = performance.now();
    heartbeats?.refresh();
    queue.push(frame);
    outbox.wake();
  });
  try {
    const call = { format: ENCODED, requests: frames(), signal: ended.signal };
    for await (const frame of workStream(endpoint, addresses, call)) {
      const ack = heartbeats ? undefined : decode(WorkResponseSchema, frame).ack;
      if (ack) heartbeats = setInterval(beat, heartbeatMs(ack));
      post({ kind: "frame", frame, readAt: sharedNow() }, frame.buffer);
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
