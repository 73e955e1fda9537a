// The names that each options object of a client may have.

import { onlyNames, type Names } from "../names.js";
import type {
  After,
  ArrivalOptions,
  BulkOptions,
  CallOptions,
  CommonClientOptions,
  EnqueueOptions,
  Filter,
  GetOptions,
  GraphOptions,
  ListOptions,
  OutputOptions,
  RunOptions,
  SubmitOptions,
  TaskOptions,
  WatchAllOptions,
} from "./options.js";

export const CLIENT_NAMES: Names<CommonClientOptions> = {
  connectTimeout: true,
  logger: true,
  tracing: true,
  beforeSend: true,
  maxInMemory: true,
  fetch: true,
};

/** The options of a worker that mean nothing to a client. One object may serve both. */
export const WORKER_ONLY = {
  allAddresses: true,
  id: true,
  slots: true,
  processes: true,
  prefetch: true,
  labels: true,
  build: true,
  maxPayload: true,
  drainTimeout: true,
  stallTimeout: true,
  catchRejections: true,
  rejectionTimeout: true,
  captureConsole: true,
  keepFailures: true,
  onError: true,
  reportCancellations: true,
  errors: true,
} as const;

const TASK: Names<TaskOptions> = {
  signal: true,
  id: true,
  metadata: true,
  key: true,
  priority: true,
  maxAttempts: true,
  attemptTimeout: true,
};

// One object may serve `run`, and its two halves `enqueue` and `wait`. These are always idempotent.
type DurableOptions = RunOptions & Pick<SubmitOptions, "idempotent">;

const DURABLE: Names<DurableOptions> = {
  ...TASK,
  delay: true,
  runAt: true,
  timeToLive: true,
  expiresAt: true,
  retention: true,
  failedRetention: true,
  backoff: true,
  onFinish: true,
  after: true,
  manual: true,
  unique: true,
  uniqueUntilStart: true,
  wait: true,
  idempotent: true,
};

const CALL_ADVICE = { timeout: "pass signal: AbortSignal.timeout(ms)" };

const DURABLE_ADVICE = {
  timeout: "pass signal: AbortSignal.timeout(ms) for the call, or timeToLive or attemptTimeout for the task",
  failFast: "use submit",
  ttl: "did you mean timeToLive?",
  jobId: "did you mean id?",
  repeat: "use Schedules",
  removeOnComplete: "pass a time as retention; to use a jobId again after its job, pass that as unique",
  deduplication: "pass its id as unique",
  removeOnFail: "pass a time as failedRetention",
};

/** One object may serve all calls about tasks. Each call ignores the names of the others. */
const SHARED = { ...DURABLE, timeout: true, failFast: true, function: true, state: true };

function sharedWithout(...refused: (keyof typeof SHARED)[]): object {
  return Object.fromEntries(Object.entries(SHARED).filter(([name]) => !refused.includes(name as never)));
}

const SUBMIT_ADVICE = Object.fromEntries(Object.keys(DURABLE).map((name) => [name, "use enqueue or run"]));

const RETRY_ADVICE = {
  ...CALL_ADVICE,
  delay: "the task is queued at once",
  runAt: "the task is queued at once",
};

export const STEP = Object.fromEntries(
  Object.entries(DURABLE).filter(([name]) => !["signal", "wait", "idempotent"].includes(name)),
);

const GRAPH_ADVICE = Object.fromEntries(Object.keys(STEP).map((name) => [name, "pass it to each step"]));

const FILTER: Names<Filter> = {
  state: true,
  function: true,
  key: true,
  owner: true,
  workerId: true,
  reason: true,
  errorType: true,
  errorMessage: true,
  idPrefix: true,
  enqueuedFrom: true,
  enqueuedBefore: true,
  changedBefore: true,
  countedAt: true,
  metadata: true,
  waiting: true,
  after: true,
  parentId: true,
  noParent: true,
  manual: true,
};

const SECOND = "pass it in the second argument";

const SUBMIT: Names<SubmitOptions> = { ...TASK, timeout: true, failFast: true, idempotent: true };

export const checkNames = {
  submit: onlyNames<SubmitOptions>(
    "submit",
    SUBMIT,
    SUBMIT_ADVICE,
    sharedWithout("delay", "runAt", "after", "manual", "unique"), // the task would run early, or twice
  ),
  stream: onlyNames<SubmitOptions>("stream", SUBMIT, SUBMIT_ADVICE),
  enqueue: onlyNames<DurableOptions>("enqueue", DURABLE, DURABLE_ADVICE, SHARED),
  run: onlyNames<DurableOptions>("run", DURABLE, DURABLE_ADVICE, sharedWithout("timeout")),
  wait: onlyNames<DurableOptions & { function?: unknown }>(
    "wait",
    { ...DURABLE, function: true },
    CALL_ADVICE,
    sharedWithout("timeout"), // the call would hang
  ),
  list: onlyNames<ListOptions>(
    "list",
    { signal: true, ...FILTER, order: true, pageSize: true, previews: true },
    { ...CALL_ADVICE, id: "use get, or pass idPrefix", priority: "it is no condition of a filter" },
    sharedWithout("after"),
  ),
  filter: onlyNames<Filter>("a filter", FILTER, { dryRun: SECOND, signal: SECOND }),
  bulk: onlyNames<BulkOptions>("this call", { signal: true, dryRun: true }, CALL_ADVICE),
  get: onlyNames<GetOptions>("this call", { signal: true, payload: true, steps: true }, CALL_ADVICE, SHARED),
  watchAll: onlyNames<WatchAllOptions>("watchAll", { signal: true, after: true }, CALL_ADVICE),
  output: onlyNames<OutputOptions>(
    "output",
    { signal: true, after: true, kinds: true, follow: true },
    CALL_ADVICE,
  ),
  all: onlyNames<CallOptions>("enqueueAll", { signal: true }, GRAPH_ADVICE),
  call: onlyNames<CallOptions>("this call", { signal: true }, CALL_ADVICE, SHARED),
  retry: onlyNames<CallOptions>("retry", { signal: true }, RETRY_ADVICE, sharedWithout("after")),
  whole: onlyNames<CallOptions>("this call", { signal: true }, CALL_ADVICE),
  arrival: onlyNames<ArrivalOptions>("waitForArrival", { signal: true, timeout: true }),
  graph: onlyNames<GraphOptions>("this call", { signal: true, id: true }, GRAPH_ADVICE),
  step: onlyNames<object>(
    "a task",
    { ...STEP, function: true, input: true },
    { payload: "did you mean input?", data: "did you mean input?", opts: "pass the options beside function" },
  ),
  after: onlyNames<After>("after", { ids: true, always: true, pipe: true, omitResults: true }),
  backoff: onlyNames<NonNullable<EnqueueOptions["backoff"]>>(
    "backoff",
    { initial: true, multiplier: true, maximum: true, jitter: true },
    { max: "did you mean maximum?" },
  ),
  onFinish: onlyNames<NonNullable<EnqueueOptions["onFinish"]>>("onFinish", {
    function: true,
    metadata: true,
  }),
};
