import { create, type MessageInitShape } from "@bufbuild/protobuf";
import { Worker, type WorkerOptions } from "@reparto/sdk/node";
import { expect, onTestFinished } from "vitest";
import {
  WorkerService,
  WorkResponseSchema,
  type AssignTaskSchema,
  type WorkRequest,
  type WorkResponse,
} from "../src/gen/reparto/v1/worker_pb.js";
import { Outbox } from "../src/grpc/outbox.js";
import { RELEASE } from "../src/release.js";
import { fake } from "./fake.js";

/** Returns a worker, and a balancer for it that the test plays: it shows frames, and withholds acknowledgements. */
export async function scripted(options: WorkerOptions = {}) {
  const frames: WorkRequest[] = [];
  const queue: WorkResponse[] = [];
  const outbox = new Outbox(() => queue.shift());
  const send = (frame: MessageInitShape<typeof WorkResponseSchema>) => {
    queue.push(create(WorkResponseSchema, frame));
    outbox.wake();
  };
  async function read(requests: AsyncIterable<WorkRequest>) {
    for await (const frame of requests) {
      frames.push(frame);
      if (frame.drain) send({ drain: {} });
    }
  }
  const { url } = await fake((router) =>
    router.service(WorkerService, {
      async *work(requests) {
        const close = () => outbox.close();
        read(requests).then(close, close);
        yield { ack: { heartbeatIntervalMs: 600_000n, features: [RELEASE] } };
        yield* outbox;
      },
    }),
  );
  const warnings: string[] = [];
  const logger = { info() {}, warn: (line: string) => warnings.push(line) };
  const worker = new Worker({ balancer: url, logger, drainTimeout: 1, ...options });
  onTestFinished(() => worker.stop());
  let tokens = 0n;
  const resultOf = (token: bigint) => frames.flatMap((f) => f.taskResults).find((r) => r.token === token);

  /** Assigns a task, and starts the worker with the first. */
  function assign(name: string, more: MessageInitShape<typeof AssignTaskSchema> = {}) {
    const token = ++tokens;
    if (token === 1n) worker.run().catch(() => {}); // a test may end with unanswered tasks
    const task = { taskId: `t${token}`, attempt: 1, timeRemainingMs: 600_000n, takesOutput: true };
    send({ assignTasks: [{ ...task, ...(more as object), function: name, token }] });
    const items = () => frames.flatMap((f) => f.output).flatMap((o) => (o.token === token ? o.items : []));
    return {
      items,
      contents: (kind: string) =>
        items().flatMap(({ content }) => (content.case === kind ? [content.value] : [])),
      acknowledge: () => send({ outputAcks: [{ token, number: BigInt(items().length) }] }),
      cancel: () => send({ cancelTasks: [{ token, reason: "CANCELLED" }] }),
      answered: () => !!resultOf(token),
      async result() {
        await expect.poll(() => resultOf(token)).toBeDefined();
        return resultOf(token)!;
      },
    };
  }
  return { worker, assign, warnings, frames };
}
