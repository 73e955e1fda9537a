// What a run needs of the worker around it.

import type { BeforeSend } from "../../client/before-send.js";
import type { Source, TypedFunction } from "../../content.js";
import type { Download } from "../../gen/reparto/v1/payload_pb.js";
import type { AssignTask, Save, Saved } from "../../gen/reparto/v1/worker_pb.js";
import type { Logger } from "../../log.js";
import type { TaskSpan } from "../../tracing.js";
import type { Call } from "./call.js";
import type { ErrorClasses } from "./saved-error.js";

export type SaveRequest = Partial<
  Pick<
    Save,
    | "steps"
    | "children"
    | "wait"
    | "journal"
    | "receive"
    | "page"
    | "traceparent"
    | "failedSteps"
    | "poll"
    | "beginAgain"
    | "handlesChildren"
    | "waitHasTimeout"
  >
>;

/** The step that has run for the longest of those that have not ended. */
export interface CurrentStep {
  name: string;
  tryNumber: number;
  lastError: string;
  /** For how long it has run. */
  ms: number;
}

export interface RunHost {
  assigned: Pick<
    AssignTask,
    "function" | "steps" | "inputs" | "signals" | "journal" | "attemptRemainingMs" | "keySeed"
  >;
  signal: AbortSignal;
  logger: Logger;
  errors: ErrorClasses;
  /** The default of a step's `decision`, which also holds for other calls. */
  keepFailures: boolean;
  /** Why the task can't save anything. */
  unable?: Error;
  /** The definition of the handler's function, if it has one. */
  typed?: TypedFunction<unknown, unknown>;
  /** It need not settle once the signal has aborted. */
  save(request: SaveRequest): Promise<Saved>;
  /** Reports whether a step still counts although the signal has aborted, since the balancer waits for the handler. */
  takesLateStep?(): boolean;
  /** Returns nothing if the attempt is surely the current one, and else a promise that resolves once it is. */
  contact?(): Promise<void> | undefined;
  /** The function retries some errors, and so also its misfits. */
  hasRetries?: boolean;
  download?(from: Download): Promise<Source>;
  beforeSend?: BeforeSend;
  /** That of the attempt. */
  span?: TaskSpan;
  /** Is called with each change, and with nothing once no step runs. */
  onStep?(step: CurrentStep | undefined): void;
  /** Replaces the second for which a wait for an answer lingers, if there is no sign of another branch. */
  lingerAloneMs?: number;
  observer?: RunObserver;
}

/** Sees what a handler does, to compare its passes. */
export interface RunObserver {
  made(call: Call): void;
  /** The call passes on something that the handler has computed: a child, or the value of a checkpoint. */
  passes(call: Call, content: string): void;
  /** `saved` has found a checkpoint. */
  resumed(name: string): void;
  /** The value of a step or a checkpoint does not come back as it was, or a checkpoint counts twice. */
  changed(problem: string): void;
}
