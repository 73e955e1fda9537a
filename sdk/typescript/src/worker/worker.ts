import { createHash } from "node:crypto";
import { onAbort } from "../abort.js";
import { Blobs } from "../blobs.js";
import { adviceForFunction, string } from "../check.js";
import type { Client } from "../client/client.js";
import { grpcClient } from "../client/grpc-client.js";
import type { Data, TypedFunction } from "../content.js";
import { flag } from "../flag.js";
import { Channel } from "../grpc/channel.js";
import { onlyNames } from "../names.js";
import { captureConsole } from "./console.js";
import { Executor, type Equipment } from "./executor.js";
import { Hooks, type StartHook } from "./hooks.js";
import { lend } from "./lend.js";
import { Offer, type Middleware } from "./offer.js";
import type { HandlerOptions } from "./retries.js";
import { settingsOf, WORKER_NAMES, type Settings, type WorkerOptions } from "./options.js";
import { Pool } from "./pool.js";
import { childRole, serveParent } from "./processes/parent.js";
import { Processes } from "./processes/processes.js";
import { Runner } from "./runner.js";
import { Runners } from "./runners.js";
import { onSignals } from "./signals.js";
import type { TaskHandler } from "./steps/api.js";
import { Stragglers } from "./stragglers.js";
import { awaitReports, STOP_WAIT_MS } from "./under-way.js";
import { Watchdog } from "./watchdog.js";

export interface WorkerRunOptions {
  /**
   * SIGINT and SIGTERM stop the worker like `stop`. A second signal, at least half a second after the first,
   * ends the process. Default: false.
   */
  signals?: boolean;
  /** Stops the worker like `stop` when it aborts. */
  signal?: AbortSignal;
}

const checkNames = onlyNames<WorkerRunOptions>(
  "run",
  { signals: true, signal: true },
  Object.fromEntries(Object.keys(WORKER_NAMES).map((name) => [name, "pass it to new Worker"])),
  WORKER_NAMES,
);

/**
 * Runs tasks for a balancer, on the event loop of the caller or in `processes`.
 *
 * ```ts
 * const worker = new Worker({ balancer: "http://localhost:9090", slots: 16 });
 * worker.task("shout", (task) => task.text().toUpperCase());
 * await worker.run({ signals: true });
 * ```
 *
 * When something goes wrong:
 * - If the stream ends, running handlers continue, and tasks that have not begun are given back. The worker
 *   reconnects, claims its tasks, and sends unacknowledged results again. After two heartbeats without contact, no
 *   handler begins until the session proves alive.
 * - If the token expires, it is read again. `run` rejects only if the balancer refuses the first registration, or
 *   for a minute a token that has not merely expired. Of a proxy's errors, only a 404 before the first
 *   registration is final.
 * - A handler that blocks the event loop is named on stderr after 2 s; if it blocks after an `await`, all running
 *   functions are. One that ignores its signal is logged after 5 s.
 * - If SIGTERM also ends a program that a handler runs, and the handler throws that error, the task is given back.
 * - A failure's message and stack include the causes, and are cut at 8 KiB each. A result above the limit fails
 *   with RESULT_TOO_LARGE.
 */
export class Worker {
  readonly #settings: Settings;
  readonly #offers = new Map<string, Offer>();
  readonly #middleware: Middleware[] = [];
  readonly #stop = new AbortController();
  readonly #uploads: Channel;
  readonly #blobs: Blobs;
  readonly #lendClient: () => Client;
  readonly #workerHooks: Hooks;
  readonly #processHooks: Hooks;
  #onRegistered = () => {};
  #onEnded: (error: unknown) => void = () => {};
  /**
   * Resolves when a balancer has first accepted the worker, after its hooks and processes have started. Rejects if
   * `run` ends before that. In a child process it never settles.
   */
  readonly ready = new Promise<void>((resolve, reject) => {
    this.#onRegistered = resolve;
    this.#onEnded = reject;
  });
  #client?: Client;
  #closeClient?: () => void;
  #running?: Promise<void>;

  /** Throws if an option is invalid. It does not connect before `run`. */
  constructor(options: WorkerOptions = {}) {
    this.#settings = settingsOf(options);
    this.#workerHooks = new Hooks(this.#settings.logger);
    this.#processHooks = new Hooks(this.#settings.logger);
    this.ready.catch(() => {}); // run reports the error
    this.#uploads = new Channel(this.#settings.endpoint);
    this.#blobs = new Blobs(this.#uploads, () => createHash("sha256"), options);
    const { logger, maxInMemory, fetch, tracing } = options;
    const { beforeSend } = this.#settings;
    this.#lendClient = () => {
      this.#client ??= grpcClient(this.#settings.endpoint, {
        logger,
        maxInMemory,
        fetch,
        tracing,
        beforeSend,
      });
      this.#closeClient ??= lend(this.#client);
      return this.#client;
    };
  }

  /** The ID under which the worker registers. */
  get id(): string {
    return this.#settings.id;
  }

  /**
   * Offers a function, one of at most 256. Its name is `[A-Za-z0-9._/-]{1,128}` and does not begin
   * with `_`. Throws if the name is invalid or taken, if an option is invalid, or if `run` has been called.
   */
  task<In = unknown, Out = Data | void, Returned = Out>(
    fn: string | TypedFunction<In, Out, unknown, Returned>,
    handler: NoInfer<TaskHandler<In, Returned>>,
    options: HandlerOptions = {},
  ): this {
    const typed = typeof fn === "string" ? undefined : fn;
    const name = string("function", typed?.name ?? (fn as string));
    if (!/^(?!_)[\w./-]+$/.test(name)) {
      throw new TypeError(`invalid function "${name}": ${adviceForFunction(name)}`);
    }
    if (typeof handler !== "function") throw new TypeError(`invalid handler for "${name}": pass a function`);
    if (this.#offers.has(name)) throw new Error(`"${name}" has a handler already`);
    if (this.#running) throw new Error(`can't add "${name}" now: call task() before run()`);
    const offer = new Offer(this.#offers.size, handler as Offer["handler"], typed, options);
    for (const each of offer.classes) this.#settings.errors.declare(each);
    this.#offers.set(name, offer);
    return this;
  }

  /**
   * Adds middleware around all handlers, also those that are added later. The first is the outermost.
   *
   * ```ts
   * worker.use((task, context, next) => tenants.run(task.key, next));
   * ```
   */
  use(middleware: Middleware): this {
    if (typeof middleware !== "function") throw new TypeError("invalid middleware: pass a function");
    if (this.#running) throw new Error("can't add middleware now: call use() before run()");
    this.#middleware.push(middleware);
    return this;
  }

  /**
   * Adds a hook that runs before the first task, in each process that runs handlers. The function that it returns
   * runs when that process stops. If a hook throws, `run` rejects.
   *
   * ```ts
   * worker.onProcessStart(async () => ((pool = await connect()), () => pool.end()));
   * ```
   */
  onProcessStart(hook: StartHook): this {
    if (this.#running) throw new Error("can't add a hook now: call onProcessStart() before run()");
    this.#processHooks.add(hook);
    return this;
  }

  /**
   * Adds a hook that runs once for the worker and never in a child process, as for a metrics port. It runs before
   * the processes and the hooks of `onProcessStart`, and the function that it returns after they have stopped. If a hook
   * throws, `run` rejects.
   */
  onStart(hook: StartHook): this {
    if (this.#running) throw new Error("can't add a hook now: call onStart() before run()");
    this.#workerHooks.add(hook);
    return this;
  }

  /** @internal Returns the functions, with the handlers inside the middleware. */
  offers(): ReadonlyMap<string, Offer> {
    for (const offer of this.#offers.values()) offer.wrap(this.#middleware);
    return this.#offers;
  }

  /** @internal */
  get settings(): Settings {
    return this.#settings;
  }

  /**
   * Works until the worker is stopped, and resolves when all its results are delivered. While the
   * balancer is away, handlers continue and the worker reconnects without limit. A worker runs once.
   *
   * Rejects with `NoVerdict` if reconnecting can't help, as with bad credentials. It first cancels
   * the handlers and waits for them, for `drainTimeout` or else a second. Rejects with an `Error` if
   * a stopping worker leaves tasks unanswered: after `drainTimeout`, or 10 s without a balancer.
   */
  async run(options: WorkerRunOptions = {}): Promise<void> {
    checkNames(options, this.#settings.logger);
    if (this.#running) throw new Error("run() was called twice: make a new Worker");
    if (this.#offers.size === 0) throw new Error("the worker offers no function: call task() before run()");
    if (options.signal && !options.signal.addEventListener)
      throw new TypeError("invalid signal: pass an AbortSignal, or signals: true for Ctrl-C");
    this.#running = this.#run(options);
    this.#running.then(
      () => this.#onEnded(new Error("the worker stopped before it was ready")),
      this.#onEnded,
    );
    await this.#running;
  }

  /** Takes no more tasks, finishes those that are here, and resolves when `run` ends. Never rejects. */
  async stop(): Promise<void> {
    this.#stop.abort();
    await this.#running?.catch(() => {}); // run reports the error
  }

  /** Calls `stop`, for `await using`. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.stop();
  }

  async #run({ signal, signals }: WorkerRunOptions): Promise<void> {
    const equipment = {
      offers: this.offers(),
      blobs: this.#blobs,
      client: this.#lendClient,
      beforeSend: this.#settings.beforeSend,
    };
    const role = childRole();
    if (role) return serveParent(role, this.#settings, equipment, this.#processHooks);
    const processes = this.#settings.processes && new Processes(this.#settings, equipment.offers);
    const runnerFor = (settings: Settings, proven = false) =>
      Object.assign(new Runner(settings, assemble(settings, equipment, processes), proven), {
        onRegistered: this.#onRegistered,
      });
    const runner = this.#settings.allAddresses
      ? new Runners(this.#settings, runnerFor)
      : runnerFor(this.#settings);
    const draining = new AbortController();
    const drain = () => (draining.abort(), runner.drain());
    const drainAloud = () => {
      const { unfinished } = runner;
      if (unfinished > 0)
        this.#settings.logger.warn(
          `stopping; unfinished tasks: ${unfinished}. A second signal exits at once`,
        );
      drain();
    };
    const cleanups = [onAbort(signal, drain), onAbort(this.#stop.signal, drain), () => this.#uploads.close()];
    if (flag("signals", signals)) cleanups.push(onSignals(drainAloud));
    if (this.#settings.captureConsole) cleanups.push(captureConsole());
    try {
      if (!this.#workerHooks.empty) await this.#workerHooks.start();
      if (processes) await processes.start(draining.signal);
      else if (!this.#processHooks.empty) await this.#processHooks.start();
      await runner.run();
    } finally {
      if (processes) await processes.close();
      await awaitReports(STOP_WAIT_MS);
      await this.#processHooks.stop();
      await this.#workerHooks.stop();
      for (const cleanup of cleanups) cleanup();
      this.#closeClient?.();
    }
  }
}

/** Returns the pool of one runner, connected to what runs its jobs. */
function assemble(settings: Settings, equipment: Equipment, processes: Processes | undefined) {
  const watchdog = new Watchdog([...equipment.offers.keys()]);
  const pool: Pool = new Pool(settings, new Stragglers(settings), (job) => {
    job.span = settings.tracing?.process(job.assigned, settings.id);
    if (processes) processes.run(job, pool);
    else executor.run(job);
  });
  const executor = new Executor(settings, equipment, pool, watchdog);
  return { pool, watchdog };
}
