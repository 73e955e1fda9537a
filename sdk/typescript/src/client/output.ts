// Reads the output of a task, over any number of connections.

import { Code } from "@connectrpc/connect";
import { quote, string } from "../check.js";
import { fromCall, type NoVerdict } from "../errors.js";
import { flag } from "../flag.js";
import {
  OutputKind,
  TaskService,
  type OutputItem as Item,
  type ReadOutputResponse,
} from "../gen/reparto/v1/task_pb.js";
import { Patience } from "../liveness.js";
import { isStoreFailure, isTemporary, type Caller } from "./caller.js";
import { checkNames } from "./names.js";
import type { OutputOptions } from "./options.js";
import { OutputItem } from "./output-item.js";
import { responsesOf } from "./streams.js";

const KINDS = new Map([
  ["data", OutputKind.DATA],
  ["log", OutputKind.LOG],
  ["progress", OutputKind.PROGRESS],
]);

interface Request {
  taskId: string;
  after: string;
  kinds: OutputKind[];
  follow: boolean;
}

export async function* outputOf(
  caller: Caller,
  id: string,
  options: OutputOptions,
): AsyncIterable<OutputItem> {
  checkNames.output(options);
  const { signal } = options;
  const request = requestOf(id, options);
  // By step, since the bytes of a character may be in several items, and those of other steps between them.
  const decoders = new Map<string, TextDecoder>();
  let resumed = !!request.after;
  for await (const response of responses(caller, request, signal)) {
    let { restarted, restartedStep } = response;
    let skipped = Number(response.skipped);
    if (restarted || skipped) {
      decoders.clear();
      resumed = false;
    }
    if (restartedStep) decoders.set(restartedStep, newDecoder());
    // A later version may have further kinds.
    for (const item of response.items.filter(({ content }) => content.case)) {
      const { attempt, number, content, step } = item;
      if (!decoders.has(step) && content.case === "data" && content.value.length > 0) {
        const continues = resumed && continuesCharacter(content.value);
        decoders.set(step, continues ? await decoderBefore(caller, id, item, signal) : newDecoder());
      }
      caller.throwIfEnded(signal);
      const place = { position: `${attempt}:${number}`, attempt, step, restarted, restartedStep, skipped };
      yield new OutputItem(place, content, decoders.get(step));
      [restarted, restartedStep, skipped] = [false, "", 0];
    }
    if (!restarted && !restartedStep && !skipped) continue;
    const position = response.position || request.after;
    const place = { position, attempt: parseInt(position) || 0, step: "", restarted, restartedStep, skipped };
    yield new OutputItem(place, { case: undefined });
  }
}

function requestOf(id: string, { after = "", kinds, follow = true }: OutputOptions): Request {
  if (kinds !== undefined && (!Array.isArray(kinds) || kinds.length === 0))
    throw new TypeError(`invalid kinds ${quote(kinds)}: pass an array such as ["data"], or leave it out`);
  return {
    taskId: string("id", id),
    after: string("after", after),
    kinds: (kinds ?? []).map((name) => {
      const kind = KINDS.get(name);
      if (kind) return kind;
      throw new RangeError(`invalid kind ${quote(name)}: pass "data", "log" or "progress"`);
    }),
    follow: flag("follow", follow),
  };
}

/** Yields each response once. After a break, it calls again from the last position. */
async function* responses(
  caller: Caller,
  request: Request,
  signal?: AbortSignal,
): AsyncIterable<ReadOutputResponse> {
  const { taskId, follow } = request;
  const patience = new Patience(caller.check);
  // Not by `caller.tasks`, which adds two generators to the way of each response.
  const open = async (call: { signal: AbortSignal }) => {
    const { method } = TaskService;
    const input = only({ ...request });
    return (await caller.transport.stream(method.readOutput, call.signal, undefined, undefined, input))
      .message;
  };
  let failedAt: number | undefined;
  for (let failures = 0; ; failures++) {
    let opened = false;
    try {
      caller.throwIfEnded(signal);
      for await (const response of responsesOf(caller, patience, open, signal)) {
        // The first response proves little: the store is read after it.
        if (opened) [failures, failedAt] = [0, undefined];
        opened = true;
        request.after = response.position || request.after;
        yield response;
        if (response.task) return;
      }
      if (opened && !follow) return;
      throw new Error("the stream has ended before the outcome"); // a proxy may do that
    } catch (thrown) {
      caller.throwIfEnded(signal);
      const error = fromCall(thrown, taskId);
      if (error.code === Code.Unimplemented)
        await caller.repeat({ taskId, signal }, () => caller.require("output", "a task's output"));
      if (!passes(error, opened)) throw error;
      failedAt ??= performance.now();
      const left = follow ? Infinity : failedAt + caller.connectTimeout(failedAt) - performance.now();
      if (left <= 0) throw isStoreFailure(error) ? error : caller.unreachable(error, taskId);
      await caller.pauseAfter(error, failures, signal, left);
    }
  }
}

async function* only<T>(value: T): AsyncIterable<T> {
  yield value;
}

/** Reports whether another call may succeed. That reads the token again. */
function passes(error: NoVerdict, opened: boolean): boolean {
  if (isTemporary(error) || isStoreFailure(error)) return true;
  if (["SEND_BLOCKED", "SLOW_CONSUMER"].includes(error.reason)) return true;
  return opened && (!error.reason || error.code === Code.Unauthenticated);
}

function newDecoder(): TextDecoder {
  return new TextDecoder("utf-8", { ignoreBOM: true });
}

function continuesCharacter(data: Uint8Array): boolean {
  return data[0]! >> 6 === 0b10;
}

/** Returns a decoder that has the first bytes of a character, for a reader that begins in the middle of it. */
async function decoderBefore(caller: Caller, taskId: string, next: Item, signal?: AbortSignal) {
  let decoder = newDecoder();
  const request = { taskId, after: "", kinds: [OutputKind.DATA], follow: false };
  for await (const { items, restarted, skipped } of responses(caller, request, signal)) {
    if (restarted || skipped) decoder = newDecoder();
    for (const { attempt, number, content, step, begins } of items) {
      if (attempt > next.attempt || (attempt === next.attempt && number >= next.number)) return decoder;
      if (step !== next.step) continue;
      if (begins) decoder = newDecoder();
      if (content.case === "data") decoder.decode(content.value, { stream: true });
    }
  }
  return decoder;
}
