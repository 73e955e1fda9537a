// For tests of programs that use the SDK.

import { spawn } from "node:child_process";
import { mkdtemp, readFile, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { format } from "node:util";
import { create } from "@bufbuild/protobuf";
import { pause } from "./abort.js";
import { adviceFor, defaultBalancer } from "./balancer-program.js";
import { timestamp } from "./client/convert.js";
import { dateOf } from "./client/info.js";
import { EMPTY, encode, type Data } from "./content.js";
import { scriptedRun } from "./fake/scripted-run.js";
import { TaskState } from "./gen/reparto/v1/task_pb.js";
import { SignalSchema, type Signal } from "./gen/reparto/v1/worker_pb.js";
import { defaultLogger } from "./log.js";
import { onlyNames } from "./names.js";
import type { Time } from "./time.js";
import { Fail, Task, type WorkerContext } from "./worker/handler.js";
import { Input } from "./worker/inputs.js";
import { dataOf } from "./worker/output.js";
import { enterHandler } from "./worker/scope.js";
import type { TaskContext, TaskHandler } from "./worker/steps/api.js";
import { callsOf } from "./worker/steps/calls.js";
import { Suspended } from "./worker/steps/errors.js";

export { FakeClient, type FakeClientOptions } from "./fake/fake-client.js";
export { takeOutboxSignalsSql, takeOutboxSql, type RelayedRow } from "./fake/outbox.js";
export type { RecordedTask } from "./fake/recorded.js";

const START_MS = 60_000;

/** The third argument of `call`: what the handler finds in its task and its context. */
type Overrides = Partial<
  Omit<WorkerContext, "deadline" | "emit" | "log" | "suspended"> &
    Pick<Task, "id" | "function" | "attempt" | "lastAttempt" | "metadata" | "key" | "priority" | "owner">
> & {
  /** When the task was stored. Default: none, as for a submitted task. */
  enqueuedAt?: Time;
  /** The context's deadline. Default: in 5 minutes. */
  deadline?: Time;
  /** Gets what the handler emits. */
  emit?: (value: string | Uint8Array) => unknown;
  /** Gets the text of each call of `log`. */
  log?: (text: string) => void;
  /** The results of the task's dependencies; a `Fail` stands for one that has failed. */
  inputs?: readonly (Data | Fail)[];
  /** The outcomes of children, by name. A wait for any other rejects the call with `Suspended`. */
  children?: Readonly<Record<string, Data | Fail>>;
  /** The values of the signals in the inbox, by name. A wait for a further one times out, or rejects like that. */
  signals?: Readonly<Record<string, readonly Data[]>>;
};

const checkOverrides = onlyNames<Overrides>("call", {
  signal: true,
  deadline: true,
  progress: true,
  emit: true,
  log: true,
  key: true,
  priority: true,
  owner: true,
  enqueuedAt: true,
  id: true,
  function: true,
  attempt: true,
  lastAttempt: true,
  metadata: true,
  client: true,
  inputs: true,
  children: true,
  signals: true,
});
const checkOptions = onlyNames<BalancerOptions>("startBalancer", { binary: true, args: true });

/**
 * Calls a handler without a balancer, and returns or throws what the handler does. For the handler
 * of a typed function, pass `json(value)`. `overrides` sets properties of the task and its context.
 * All steps run, and sleeps and the timeouts of waits end at once. `beginAgain` rejects with `Suspended`.
 * To test a handler that runs again, use `FakeClient`.
 */
export async function call<In, Out>(
  handler: TaskHandler<In, Out>,
  payload: Data,
  overrides: Overrides = {},
): Promise<Out> {
  checkOverrides(overrides);
  const { id = "test", signal = new AbortController().signal, progress = () => {} } = overrides;
  const deadline = dateOf(timestamp("deadline", overrides.deadline)) ?? new Date(Date.now() + 300_000);
  const enqueuedAt = dateOf(timestamp("enqueuedAt", overrides.enqueuedAt));
  const inputs = await Promise.all(
    (overrides.inputs ?? []).map((value, i) => inputOf(`${id}.${i + 1}`, value)),
  );
  const enqueueTimeUs = BigInt(1000 * (enqueuedAt?.getTime() ?? 0));
  const assigned = { taskId: id, function: "test", attempt: 1, metadata: {}, enqueueTimeUs, ...overrides };
  const task = new Task<In>({ ...assigned, inputs: [] }, await bytesOf(payload), undefined, inputs);
  const outcomes = new Map<string, Uint8Array | Fail>();
  for (const [name, outcome] of Object.entries(overrides.children ?? {}))
    outcomes.set(name, outcome instanceof Fail ? outcome : await bytesOf(outcome));
  const run = scriptedRun(id, outcomes, await inboxOf(overrides.signals), signal);
  const context: TaskContext = {
    ...callsOf(run),
    get suspended() {
      return run.suspended;
    },
    signal,
    deadline,
    progress,
    log: (...values) => overrides.log?.(format(...values)),
    async emit(value) {
      dataOf(value);
      signal.throwIfAborted();
      await overrides.emit?.(value);
    },
    get client() {
      if (overrides.client) return overrides.client;
      throw new Error("this context has no client: pass one among the overrides of call");
    },
  };
  const leave = enterHandler(defaultLogger, false);
  try {
    const result = await handler(task, context);
    if (run.suspended) throw new Suspended("the handler has caught its suspension");
    return result;
  } catch (error) {
    throw run.misfitVerdict ?? error;
  } finally {
    await run.end();
    leave?.();
  }
}

async function bytesOf(value: Data): Promise<Uint8Array> {
  const data = encode("payload", value);
  return data instanceof Blob ? new Uint8Array(await data.arrayBuffer()) : data;
}

async function inboxOf(signals: Overrides["signals"] = {}): Promise<Signal[]> {
  const inbox: Signal[] = [];
  for (const [name, values] of Object.entries(signals)) {
    if (!Array.isArray(values)) throw new TypeError(`invalid signals.${name}: pass an array of values`);
    for (const value of values as Data[])
      inbox.push(
        create(SignalSchema, { name, signalId: `${inbox.length + 1}`, value: await bytesOf(value) }),
      );
  }
  return inbox;
}

async function inputOf(taskId: string, value: Data | Fail): Promise<Input> {
  return value instanceof Fail
    ? new Input({ taskId, state: TaskState.FAILED, failure: value }, EMPTY)
    : new Input({ taskId, state: TaskState.SUCCEEDED }, await bytesOf(value));
}

export interface BalancerOptions {
  /**
   * The program. Default: `$REPARTO_BALANCER_BINARY`, or the balancer of an installed package such as
   * `@reparto/bin-all`, or `reparto-balancer` on the PATH.
   */
  binary?: string;
  /**
   * Further flags, which override the defaults: free ports, and a store in memory. The balancer ignores your
   * `REPARTO_` variables, but gets all others, such as `OTEL_EXPORTER_OTLP_ENDPOINT`.
   */
  args?: string[];
}

export interface TestBalancer extends AsyncDisposable {
  /** The URL of the gRPC port, for the option `balancer`. */
  grpc: string;
  /** The URL of the HTTP port, for the option `baseUrl`. */
  http: string;
  /** Sends a signal, SIGKILL by default, and resolves when the balancer has exited. */
  stop(signal?: NodeJS.Signals): Promise<void>;
}

/**
 * Starts a real balancer on free ports, with its store in memory. Resolves when it listens. Rejects
 * with its log if it exits or is not ready within a minute.
 *
 * ## Close with `await using`
 *
 * At the end of the block, `await using` closes a client or a fake, and stops a worker or a test balancer:
 *
 * ```ts
 * import { createClient, Worker } from "@reparto/sdk/node";
 * import { startBalancer } from "@reparto/sdk/testing";
 *
 * await using balancer = await startBalancer();
 * await using client = createClient({ balancer: balancer.grpc });
 * await using worker = new Worker({ balancer: balancer.grpc });
 *
 * void worker.task("greet", (task) => `Hello, ${task.text()}`).run();
 * console.log((await client.submit("greet", "Ada")).text()); // Hello, Ada
 * ```
 */
export async function startBalancer(options: BalancerOptions = {}): Promise<TestBalancer> {
  checkOptions(options);
  const { binary = defaultBalancer(), args = [] } = options;
  const directory = await mkdtemp(join(tmpdir(), "reparto-"));
  const readyFile = join(directory, "ready.json");
  const ports = ["--grpc=127.0.0.1:0", "--http=127.0.0.1:0", "--legacy-clients=", "--legacy-workers="];
  const child = spawn(binary, [...ports, "--store=memory:", `--ready-file=${readyFile}`, ...args], {
    stdio: ["ignore", "ignore", "pipe"],
    // The developer's own settings must not connect a test to a real blob store, for example.
    env: Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith("REPARTO_"))),
  });
  let log = "";
  child.stderr.on("data", (chunk) => (log = (log + chunk).slice(-8192)));
  child.on("error", ({ message }) => (log = `${message}: ${adviceFor(binary)}`));
  const exited = new Promise((resolve) => child.on("close", resolve));
  const kill = () => child.kill("SIGKILL");
  process.on("exit", kill);

  async function stop(signal: NodeJS.Signals = "SIGKILL") {
    if (child.pid) child.kill(signal);
    await exited;
    process.off("exit", kill);
    await rm(directory, { recursive: true, force: true });
  }

  const giveUpAt = performance.now() + START_MS;
  while (child.exitCode === null && !child.signalCode && performance.now() < giveUpAt) {
    const ready = await readFile(readyFile, "utf8").then(JSON.parse, () => pause(10));
    if (ready)
      return {
        grpc: `http://${ready.grpc}`,
        http: `http://${ready.http}`,
        stop,
        [Symbol.asyncDispose]: stop,
      };
  }
  await stop();
  throw new Error(`the balancer did not start: ${log}`);
}
