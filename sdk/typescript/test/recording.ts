// Repeats what a worker of an earlier release has sent. The files in testdata have the frames of one attempt for each
// task ID, without their tokens. They are stored data: never change them.

import { readFileSync } from "node:fs";
import { create, fromJson, type JsonValue } from "@bufbuild/protobuf";
import { createClient } from "@connectrpc/connect";
import { createGrpcTransport, Http2SessionManager } from "@connectrpc/connect-node";
import { expect } from "vitest";
import {
  WorkerService,
  WorkRequestSchema,
  type WorkRequest,
  type WorkResponse,
} from "../src/gen/reparto/v1/worker_pb.js";
import { Outbox } from "../src/grpc/outbox.js";

/** Works on the recorded tasks, which must be enqueued, and resolves when the balancer has all their results. */
export async function playBack(file: string, balancer: string, fn: string, token?: string): Promise<void> {
  const recorded = JSON.parse(readFileSync(`test/testdata/${file}`, "utf8")) as Record<string, JsonValue[]>;
  const abilities = { notes: true, saves: true, pages: true };
  const register = { functions: [fn], slots: Object.keys(recorded).length, ...abilities };
  const queue: WorkRequest[] = [create(WorkRequestSchema, { register })];
  const outbox = new Outbox(() => queue.shift());
  const sessionManager = new Http2SessionManager(balancer);
  const service = createClient(WorkerService, createGrpcTransport({ baseUrl: balancer, sessionManager }));
  const headers: Record<string, string> = token ? { authorization: `Bearer ${token}` } : {};
  const responses = service.work(outbox, { headers })[Symbol.asyncIterator]();
  const received: WorkResponse[] = [];

  async function find<T>(pick: (frame: WorkResponse) => T | undefined): Promise<T> {
    for (let i = 0; ; i++) {
      received[i] ??= (await responses.next()).value as WorkResponse;
      const found = pick(received[i]!);
      if (found) return found;
    }
  }

  async function send(frame: WorkRequest, token: bigint): Promise<void> {
    for (const part of [...frame.output, ...frame.saves, ...frame.taskResults]) part.token = token;
    queue.push(frame);
    outbox.wake();
    const [save] = frame.saves;
    if (!save || save.wait) return; // a wait is answered only at its end
    const answer = await find(({ saved }) =>
      saved.find((s) => s.token === token && s.number === save.number),
    );
    expect(answer.error).toBeUndefined();
  }

  try {
    for (const [id, frames] of Object.entries(recorded)) {
      const task = await find(({ assignTasks }) => assignTasks.find(({ taskId }) => taskId === id));
      for (const frame of frames) await send(fromJson(WorkRequestSchema, frame), task.token);
      await find(({ ackedTokens }) => ackedTokens.includes(task.token));
    }
  } finally {
    outbox.close();
    sessionManager.abort();
  }
}
