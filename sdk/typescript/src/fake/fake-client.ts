import { createHash } from "node:crypto";
import { Code, createRouterTransport } from "@connectrpc/connect";
import { onAbort } from "../abort.js";
import { Blobs } from "../blobs.js";
import { integer } from "../check.js";
import { Caller } from "../client/caller.js";
import { Client } from "../client/client.js";
import { Contents } from "../client/contents.js";
import { Enqueuer } from "../client/enqueuer.js";
import { settingsOf, type CommonClientOptions } from "../client/options.js";
import type { Data, TypedFunction } from "../content.js";
import { flag } from "../flag.js";
import { PayloadService } from "../gen/reparto/v1/payload_pb.js";
import { ScheduleService } from "../gen/reparto/v1/schedule_pb.js";
import { TaskService } from "../gen/reparto/v1/task_pb.js";
import { AdminService } from "../gen/server_info_pb.js";
import { defaultLogger, type Logger } from "../log.js";
import { onlyNames } from "../names.js";
import { after } from "../real-time.js";
import { RELEASE } from "../release.js";
import { milliseconds, type Duration } from "../time.js";
import { lend } from "../worker/lend.js";
import type { HandlerOptions } from "../worker/retries.js";
import type { WorkerOptions } from "../worker/options.js";
import type { TaskHandler } from "../worker/steps/api.js";
import { Worker } from "../worker/worker.js";
import { Handlers } from "./handlers.js";
import { Ledger } from "./ledger.js";
import { refuseAdmin } from "./admin-service.js";
import { serveLimits } from "./limit-service.js";
import { readRows, type RelayedRow } from "./outbox.js";
import { RecordedTask } from "./recorded.js";
import { refusal } from "./refusals.js";
import { ScheduleCalls } from "./schedule-service.js";
import { TaskCalls } from "./task-service.js";

/** Enough for a test that relays meanwhile, and below the time limits of test runners. */
const ARRIVAL_MS = 2000;

export interface FakeClientOptions {
  /** The most bytes of a payload or a result, up to 64 MiB. Raise it in place of a blob store. Default: 3 MiB. */
  maxPayload?: number;
  /** Gets the unexpected errors of handlers that were added with `task`. Default: the console. */
  logger?: Logger;
  /** As for `createClient`. It also gets the tasks of handlers, in place of their worker's. */
  beforeSend?: CommonClientOptions["beforeSend"];
  /** As for a `Worker`, for the handlers that were added with `task`. */
  errors?: WorkerOptions["errors"];
  /** As for a `Worker`, for the handlers that were added with `task`. */
  keepFailures?: boolean;
  /**
   * After each attempt, replay its handler from each point at which it has saved something, as after a crash there.
   * Beyond 200 saves, only some points are tried. These replays run the code outside of steps, but no step's function.
   *
   * If a replay decides differently, if a child's payload or a checkpoint's value changes, or if a value does not
   * survive its step, the task fails with REPLAY_DIFFERS, and `idle` and `advance` reject. The message names the call.
   * Default: false.
   */
  checkReplay?: boolean;
}

const checkNames = onlyNames<FakeClientOptions>("FakeClient", {
  maxPayload: true,
  logger: true,
  beforeSend: true,
  errors: true,
  keepFailures: true,
  checkReplay: true,
});

/**
 * A client for unit tests, which needs neither a balancer nor a network. It records each task. A task runs in this
 * process as soon as it may, if its function has a handler here; that handler's `client` has the same tasks.
 *
 * ```ts
 * const client = new FakeClient();
 * await signUp(client, "ada@example.com");
 * assert.equal(client.recorded[0].function, "welcome");
 * await client.task("welcome", welcome).idle();
 * ```
 *
 * ## The fake client
 *
 * A `FakeClient` runs a task once its function has a handler. Steps, children, signals, clean-ups, graphs, callbacks,
 * retries, streams and output work, also with the fake timers of Jest and Vitest. Then timeouts and delays follow their
 * clock.
 *
 * Unlike a balancer, it retries at once, unless the wait would outlast the task; a `Snooze`, a sleep, the timeout
 * of a wait and a pause above a second between tries wait for `advance`.
 *
 * It has no slots, limits of functions, rights or blob store, and refuses `includeDependents`. It runs
 * neither hooks nor `processes`. Its schedules run only by `trigger`, and their times are not checked.
 *
 * From `fake.serve(worker)` until `fake.close()`, that worker takes no real jobs unless it has the option `balancer`:
 * its `run` calls the hooks, and waits for `stop`. Other workers and clients still connect.
 */
export class FakeClient extends Client {
  /** All tasks so far, oldest first, with those of handlers and callbacks. A repeat of the same ID counts once. */
  readonly recorded: RecordedTask[];
  readonly #ledger: Ledger;
  readonly #handlers: Handlers;
  readonly #worker: Worker;
  readonly #relay: Enqueuer;

  constructor(options: FakeClientOptions = {}) {
    checkNames(options);
    const { logger = defaultLogger } = options;
    const maxPayload = integer("maxPayload", options.maxPayload ?? 3 << 20, 1, 64 << 20);
    const recorded: RecordedTask[] = [];
    const ledger = new Ledger((entry) => recorded.push(new RecordedTask(entry)), maxPayload);
    const noBlobs = createRouterTransport((router) =>
      router.rpc(PayloadService.method.prepareUpload, () => {
        throw refusal(Code.FailedPrecondition, "NO_BLOBS", "the fake has no blob store");
      }),
    );
    const blobs = new Blobs(noBlobs, () => createHash("sha256"), {});
    const settings = settingsOf("the fake", { logger, beforeSend: options.beforeSend });
    const handlers = new Handlers(
      ledger,
      { blobs, client: () => lent, beforeSend: settings.beforeSend },
      { maxPayload, checkReplay: flag("checkReplay", options.checkReplay) },
    );
    const transport = createRouterTransport((router) =>
      refuseAdmin(serveLimits(router))
        .service(AdminService, { getServerInfo: () => ({ features: [RELEASE] }) })
        .service(TaskService, new TaskCalls(ledger, handlers, logger).service())
        .service(ScheduleService, new ScheduleCalls(ledger).service()),
    );
    const caller = new Caller({ ...settings, after }, transport);
    const lent: Client = new Client({ caller, blobs, arrivalMs: ARRIVAL_MS });
    lend(lent);
    super({ caller, blobs, arrivalMs: ARRIVAL_MS });
    this.recorded = recorded;
    this.#ledger = ledger;
    this.#handlers = handlers;
    this.#relay = new Enqueuer(caller, new Contents(caller, blobs));
    // It never runs. With an address, it reads no variables.
    this.#worker = new Worker({
      balancer: "localhost:9090",
      logger,
      errors: options.errors,
      keepFailures: options.keepFailures,
    });
    onAbort(caller.closed, () => {
      handlers.close();
      for (const entry of ledger.entries.values()) entry.interrupt("");
    });
  }

  /** Adds a handler, like `Worker.task`. The tasks that wait for it start now. */
  task<In = unknown, Out = Data | void, Returned = Out>(
    fn: string | TypedFunction<In, Out, unknown, Returned>,
    handler: NoInfer<TaskHandler<In, Returned>>,
    options?: HandlerOptions,
  ): this {
    return this.serve(this.#worker.task(fn, handler, options));
  }

  /**
   * Adds the handlers of a worker, with its middleware, retry policies, `onError` and logger.
   * Until the fake is closed, the worker's `run` reaches a balancer only if it has the option `balancer`.
   * Of several workers that offer a function, the one that was added last gets its tasks.
   */
  serve(worker: Worker): this {
    if (!(worker instanceof Worker)) throw new TypeError("invalid worker: pass a Worker");
    this.#handlers.add(worker);
    return this;
  }

  /**
   * Passes on the rows of an outbox, as its relay would, and rejects like `enqueueAll` and `send`. The query may
   * run in a transaction which the test rolls back. Without a database, pass the results of `outboxRow`.
   *
   * ```ts
   * await client.relay((await db.query(takeOutboxSql)).rows);
   * ```
   */
  async relay(rows: Iterable<RelayedRow>): Promise<void> {
    const { tasks, signals } = readRows(rows);
    await this.#relay.all(tasks, undefined);
    for (const { taskId, name, value, id } of signals) await this.send(taskId, name, value, { id });
  }

  /** Resolves when no handler runs, and none is about to. It rejects only for what `checkReplay` has found. */
  idle(): Promise<void> {
    return this.#handlers.idle();
  }

  /**
   * Moves the clock forward, for delays, sleeps, times to live and retention. It awaits `idle` before each step and at the
   * end. The time limits of running handlers follow the real clock.
   */
  async advance(duration: Duration): Promise<void> {
    const ledger = this.#ledger;
    let left = milliseconds("duration", duration);
    await this.idle();
    while (left > 0) {
      let step = left;
      for (const { dueAt } of ledger.entries.values()) step = Math.min(step, Math.max(dueAt - ledger.now, 0));
      ledger.ahead += step;
      left -= step;
      for (const entry of [...ledger.entries.values()]) if (entry.dueAt < Infinity) ledger.tick(entry);
      await this.idle();
    }
  }
}
