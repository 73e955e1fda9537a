import { randomBytes } from "node:crypto";
import { create } from "@bufbuild/protobuf";
import { InputSchema, TaskState } from "../gen/reparto/v1/task_pb.js";
import { SavedSchema, type Receive, type Saved, type Signal } from "../gen/reparto/v1/worker_pb.js";
import { defaultLogger } from "../log.js";
import { Fail } from "../worker/fail.js";
import type { SaveRequest } from "../worker/steps/host.js";
import { Run } from "../worker/steps/run.js";
import { ErrorClasses } from "../worker/steps/saved-error.js";
import { LINGER_ALONE_MS } from "./handlers.js";

/**
 * Returns a run without a balancer. Its sleeps and timeouts end at once, only the children in `outcomes` ever end, and
 * no signal comes but those in `inbox`.
 */
export function scriptedRun(
  id: string,
  outcomes: ReadonlyMap<string, Uint8Array | Fail>,
  inbox: readonly Signal[],
  signal: AbortSignal,
): Run {
  const inputs = Array.from(outcomes, ([name, outcome]) =>
    create(InputSchema, {
      name,
      taskId: `${id}:${name}`,
      ...(outcome instanceof Fail
        ? { state: TaskState.FAILED, failure: { reason: outcome.reason, message: outcome.message } }
        : { state: TaskState.SUCCEEDED, result: outcome }),
    }),
  );
  const save = ({ children = [], wait, receive }: SaveRequest) =>
    Promise.resolve(
      receive
        ? take(inbox, receive)
        : create(SavedSchema, {
            children: children.map(({ name }) => ({ taskId: `${id}:${name}` })),
            ready: !!wait?.sleepName,
          }),
    );
  const assigned = {
    function: "test",
    steps: [],
    inputs,
    signals: [],
    journal: [],
    attemptRemainingMs: 0n,
    keySeed: randomBytes(16),
  };
  const errors = new ErrorClasses();
  return new Run({
    assigned,
    signal,
    save,
    errors,
    logger: defaultLogger,
    keepFailures: true,
    lingerAloneMs: LINGER_ALONE_MS,
  });
}

function take(inbox: readonly Signal[], receive: Receive): Saved {
  const { name, orNone, closeInbox } = receive;
  const wanted = [receive.signal, ...receive.signals];
  const unread = inbox.filter(({ takenBy }) => !takenBy);
  const signals = closeInbox ? unread : unread.filter((each) => wanted.includes(each.name)).slice(0, 1);
  for (const each of signals) each.takenBy = name;
  const isSaved = signals.length > 0 || orNone || closeInbox;
  return create(SavedSchema, { signals, steps: isSaved ? [{ name, received: true }] : [] });
}
