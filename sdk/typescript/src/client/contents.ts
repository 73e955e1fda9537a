import type { Blobs } from "../blobs.js";
import { Content, type Source } from "../content.js";
import { NoVerdict } from "../errors.js";
import type { Download } from "../gen/reparto/v1/payload_pb.js";
import type { EnqueueTask, SubmitRequest, Task } from "../gen/reparto/v1/task_pb.js";
import type { Caller } from "./caller.js";
import { requireContent, requireResult, Result } from "./info.js";

const MIN_UPLOAD_BYTES = 256 << 10;
/** No balancer accepts more in a message. */
const MAX_MESSAGE_BYTES = 64 << 20;

export type Parser<T> = (value: unknown) => T;

/** Carries payloads and results: in messages, or through the blob store. */
export class Contents {
  constructor(
    private readonly caller: Caller,
    private readonly blobs: Blobs,
  ) {}

  /** Puts the payload into the task: as bytes, or as the reference to an upload. */
  async attach(task: SubmitRequest | EnqueueTask, payload: Uint8Array | Blob, signal?: AbortSignal) {
    if (payload instanceof Blob && payload.size >= MIN_UPLOAD_BYTES) {
      const target = { function: task.function, taskId: task.taskId };
      const policy = { taskId: task.taskId, signal };
      await this.caller.repeat(policy, () => this.caller.release.require(signal));
      try {
        task.payloadRef = await this.caller.scoped(signal, (signal) =>
          this.blobs.upload(payload, target, signal),
        );
        return;
      } catch (error) {
        const noStore = error instanceof NoVerdict && error.reason === "NO_BLOBS";
        if (!noStore || payload.size > MAX_MESSAGE_BYTES) throw error;
      }
    }
    task.payload = payload instanceof Blob ? new Uint8Array(await payload.arrayBuffer()) : payload;
  }

  /** Returns the result of a finished task, or throws why it has none. */
  async resultOf<T>(task: Task, signal?: AbortSignal, parse?: Parser<T>): Promise<Result<T>> {
    requireResult(task);
    const { taskId, result, resultBlob } = task;
    const stored = resultBlob && resultBlob.sizeBytes > result.length;
    const source = stored ? await this.#download({ taskId }, signal, Infinity) : result;
    const { attempt = 0, workerId = "" } = task.attempts.at(-1) ?? {};
    return Content.validate(new Result({ taskId, attempt, workerId }, source, parse));
  }

  /** Returns the payload of a task in the full view. */
  async payloadOf(task: Task, signal?: AbortSignal): Promise<Content> {
    requireContent(task, "payload");
    const { taskId, payload, payloadBlob } = task;
    const stored = payloadBlob && payloadBlob.sizeBytes > payload.length;
    return new Content(stored ? await this.#download({ taskId, payload: true }, signal) : payload);
  }

  open(download: Download, signal?: AbortSignal): Promise<Source> {
    return this.blobs.open(download, signal, this.caller.closed);
  }

  async #download(request: { taskId: string; payload?: true }, signal?: AbortSignal, limitMs?: number) {
    const { download } = await this.caller.call({ taskId: request.taskId, signal, limitMs }, (call) =>
      this.blobs.service.prepareDownload(request, call),
    );
    return this.open(download!, signal);
  }
}
