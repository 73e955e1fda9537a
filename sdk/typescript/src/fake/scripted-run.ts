import { create } from "@bufbuild/protobuf";
import { InputSchema, TaskState } from "../gen/reparto/v1/task_pb.js";
import { SavedSchema } from "../gen/reparto/v1/worker_pb.js";
import { defaultLogger } from "../log.js";
import { Fail } from "../worker/fail.js";
import type { SaveRequest } from "../worker/steps/host.js";
import { Run } from "../worker/steps/run.js";
import { ErrorClasses } from "../worker/steps/saved-error.js";
import { LINGER_ALONE_MS } from "./handlers.js";

/** Returns a run without a balancer. Its sleeps end at once, and only the children in `outcomes` ever end. */
export function scriptedRun(
  id: string,
  outcomes: ReadonlyMap<string, Uint8Array | Fail>,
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
  const save = ({ children = [], wait }: SaveRequest) =>
    Promise.resolve(
      create(SavedSchema, {
        children: children.map(({ name }) => ({ taskId: `${id}:${name}` })),
        ready: !!wait?.sleepName,
      }),
    );
  const assigned = { function: "test", steps: [], inputs, journal: [], attemptRemainingMs: 0n };
  const errors = new ErrorClasses();
  return new Run({ assigned, signal, save, errors, logger: defaultLogger, lingerAloneMs: LINGER_ALONE_MS });
}
