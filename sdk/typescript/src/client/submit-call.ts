// Submits a task by a call of its own: by HTTP, or with a Blob.

import { durationFromMs } from "@bufbuild/protobuf/wkt";
import { TaskFailed } from "../errors.js";
import { flag } from "../flag.js";
import type { SubmitRequest } from "../gen/reparto/v1/task_pb.js";
import { milliseconds } from "../time.js";
import { ANSWER_MS, type Caller, type Policy } from "./caller.js";
import type { Contents, Parser } from "./contents.js";
import { Result } from "./info.js";
import type { SubmitOptions } from "./options.js";

/** Connect writes milliseconds into gRPC's header, which allows eight digits. */
const LONGEST_CALL_MS = 99_999_999;

export class SubmitCall {
  constructor(
    private readonly caller: Caller,
    private readonly contents: Contents,
  ) {}

  async submit<T>(
    request: SubmitRequest,
    payload: Uint8Array | Blob,
    options: SubmitOptions,
    parse?: Parser<T>,
  ): Promise<Result<T>> {
    const { caller, contents } = this;
    const { taskId } = request;
    const { signal } = options;
    request.downloadResult = payload instanceof Blob;
    await contents.attach(request, payload, signal);
    const timeout = milliseconds("timeout", options.timeout);
    const deadline = performance.now() + (timeout || Infinity);
    const creates = flag("idempotent", options.idempotent) ? "repeatable" : "once";
    const policy: Policy = {
      taskId,
      task: request,
      signal,
      creates,
      deadline,
      single: true,
    };
    const response = await caller.call(policy, ({ signal }) => {
      if (!timeout) return caller.tasks.submit(request, { signal });
      const left = Math.max(Math.ceil(deadline - performance.now()), 1);
      return caller.tasks.submit(
        { ...request, timeout: durationFromMs(left) },
        { signal, timeoutMs: left + ANSWER_MS > LONGEST_CALL_MS ? undefined : left + ANSWER_MS },
      );
    });
    if (response.failure) throw new TaskFailed(response.failure, taskId);
    const download = response.resultDownload && (await contents.open(response.resultDownload, signal));
    return new Result(response, download ?? response.result, parse);
  }
}
