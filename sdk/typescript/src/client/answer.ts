import { string } from "../check.js";
import type { TypedFunction } from "../content.js";
import type { Reason } from "../errors.js";
import { isJsonString } from "../json-string.js";
import { onlyNames } from "../names.js";
import type { Caller } from "./caller.js";
import { contentOf } from "./convert.js";
import { infoOf, type TaskInfo } from "./info.js";
import type { CallOptions } from "./options.js";

export interface AnswerOptions<Out = unknown, Returned = Out> extends CallOptions {
  /** The answer has the type of this function's results, and is sent as JSON. */
  function?: TypedFunction<unknown, Out, unknown, Returned>;
  /** Fails the task with this reason, such as REJECTED. The answer is then the failure's message. */
  fail?: Reason;
}

const checkNames = onlyNames<AnswerOptions>(
  "answer",
  { signal: true, function: true, fail: true },
  { reason: "did you mean fail?" },
);

export async function answer(
  caller: Caller,
  id: string,
  value: unknown,
  options: AnswerOptions,
): Promise<TaskInfo> {
  checkNames(options);
  const request = { taskId: string("id", id), ...(await outcomeOf(value, options)) };
  const { task } = await caller.call({ taskId: id, signal: options.signal }, (call) =>
    caller.tasks.answerTask(request, call),
  );
  return infoOf(task!);
}

async function outcomeOf(value: unknown, { function: fn, fail }: AnswerOptions) {
  if (fail === "") throw new TypeError('invalid fail "": pass a reason, such as REJECTED');
  if (fail !== undefined)
    return {
      failure: { reason: string("fail", fail), message: string("message", (value ?? "") as string, 8192) },
    };
  const data = contentOf(fn ?? "", "output", value);
  const result = data instanceof Blob ? new Uint8Array(await data.arrayBuffer()) : data;
  return { result, resultJsonString: isJsonString(fn ?? "", result) };
}
