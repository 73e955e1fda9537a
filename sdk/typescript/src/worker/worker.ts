import { onAbort } from "../abort.js";
import { adviceForFunction, string } from "../check.js";
import type { CommonClientOptions } from "../client/options.js";
import type { Data, TypedFunction } from "../content.js";
import { warnOnce } from "../doubts.js";
import { flag } from "../flag.js";
import { onlyNames } from "../names.js";
import { Connections } from "./connections.js";
import { captureConsole } from "./console.js";
import { Destination } from "./destination.js";
import { Executor, type Equipment } from "./executor.js";
import { Hooks, type StartHook } from "./hooks.js";
import { Lifetime } from "./lifetime.js";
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
 *
 * ## Unhandled rejections
 *
 * When `catchRejections` fails an attempt, the handler's `signal` aborts, and both its slot and the retry wait until
 * it returns. Since the handler may await the failed code for ever, that wait has a limit: `rejectionTimeout` after a
 * rejection, and otherwise 5 s.
 *
 * A handler that ignores its `signal` for longer may run beside its retry, or beside the slot's next task. A failure
 * that ends the task is sent shortly before the attempt's time runs out, at the latest. With `processes`, the
 * handler's process is replaced at once.
 *
 * ## Run a worker again
 *
 * After `await worker.stop()`, you can call `run` again, and then await the new `worker.ready`. Each run reads
 * `REPARTO_BALANCER`. The first keeps an address that the variable already had at `new Worker`, and warns if that has
 * changed.
 *
 * A client reads its address in `createClient`, and `close` is final. Don't close a client that tests share: it does
 * not keep Node alive.
 */
export class Worker {
  readonly #settings: Settings;
  readonly #offers = new Map<string, Offer>();
  readonly #middleware: Middleware[] = [];
  readonly #clientOptions: CommonClientOptions;
  readonly #workerHooks: Hooks;
  readonly #processHooks: Hooks;
  /** That of the latest run. */
  #lifetime = new Lifetime();
  /** @internal */
  readonly destination: Destination;
  /**
   * Resolves when a balancer has first accepted the worker, after its hooks and processes have started. Rejects if
   * `run` ends before that. In a child process it never settles. Each later call of `run` replaces it.
   */
  ready: Promise<void> = this.#lifetime.ready;

  /** Throws if an option is invalid. It does not connect before `run`. */
  constructor(options: WorkerOptions = {}) {
    this.#settings = settingsOf(options);
    this.destination = new Destination(options, this.#settings);
    this.#workerHooks = new Hooks(this.#settings.logger);
    this.#processHooks = new Hooks(this.#settings.logger);
    const { logger, maxInMemory, fetch, tracing } = options;
    this.#clientOptions = { logger, maxInMemory, fetch, tracing, beforeSend: this.#settings.beforeSend };
    new Connections(this.#settings.endpoint, this.#clientOptions).close(); // checks the options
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
    if (this.#hasRun) throw new Error(`can't add "${name}" now: call task() before run()`);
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
    if (this.#hasRun) throw new Error("can't add middleware now: call use() before run()");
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
    if (this.#hasRun) throw new Error("can't add a hook now: call onProcessStart() before run()");
    this.#processHooks.add(hook);
    return this;
  }

  /**
   * Adds a hook that runs once in each `run` and never in a child process, as for a metrics port. It runs before
   * the processes and the hooks of `onProcessStart`, and the function that it returns after they have stopped. If a hook
   * throws, `run` rejects.
   */
  onStart(hook: StartHook): this {
    if (this.#hasRun) throw new Error("can't add a hook now: call onStart() before run()");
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
   * balancer is away, handlers continue and the worker reconnects without limit. Afterwards it may run again.
   *
   * Without the option `balancer`, it reads `$REPARTO_BALANCER` now; only the first run keeps an address that the
   * variable had at `new Worker`. If a `FakeClient` serves such a worker, it runs its hooks, but does not connect.
   *
   * Rejects with `NoVerdict` if reconnecting can't help, as with bad credentials. It first cancels
   * the handlers and waits for them, for `drainTimeout` or else a second. Rejects with an `Error` if
   * a stopping worker leaves tasks unanswered: after `drainTimeout`, or 10 s without a balancer.
   */
  async run(options: WorkerRunOptions = {}): Promise<void> {
    checkNames(options, this.#settings.logger);
    if (this.#lifetime.phase === "running") throw new Error("run() was called twice: await stop() first");
    if (this.#offers.size === 0) throw new Error("the worker offers no function: call task() before run()");
    if (options.signal && !options.signal.addEventListener)
      throw new TypeError("invalid signal: pass an AbortSignal, or signals: true for Ctrl-C");
    if (this.#lifetime.phase === "ended") this.#lifetime = new Lifetime();
    this.ready = this.#lifetime.ready;
    await this.#lifetime.follow(this.#run(options));
  }

  /** Takes no more tasks, finishes those that are here, and resolves when `run` ends. Never rejects. */
  async stop(): Promise<void> {
    this.#lifetime.stop.abort();
    await this.#lifetime.ended;
  }

  /** Calls `stop`, for `await using`. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.stop();
  }

  get #hasRun(): boolean {
    return this.#lifetime.phase !== "new";
  }

  async #run({ signal, signals }: WorkerRunOptions): Promise<void> {
    const { destination } = this;
    const { stop, onReady } = this.#lifetime;
    const settings = { ...this.#settings, endpoint: destination.next() };
    const connections = new Connections(settings.endpoint, this.#clientOptions);
    const { blobs, client } = connections;
    const equipment = { offers: this.offers(), blobs, client, beforeSend: settings.beforeSend };
    const role = childRole();
    if (role) return serveParent(role, settings, equipment, this.#processHooks);
    let isFaked = destination.isFaked; // it stays set if the test closes the fake before it stops the worker
    const processes = settings.processes && !isFaked ? new Processes(settings, equipment.offers) : undefined;
    const runnerFor = (own: Settings, proven = false) =>
      Object.assign(new Runner(own, assemble(own, equipment, processes), proven), { onRegistered: onReady });
    const runner = settings.allAddresses ? new Runners(settings, runnerFor) : runnerFor(settings);
    const draining = new AbortController();
    const drainWith = (hint: string) => () => {
      draining.abort();
      runner.drain(hint);
    };
    const drain = drainWith("");
    const cleanups = [onAbort(signal, drain), onAbort(stop.signal, drain), () => connections.close()];
    if (flag("signals", signals)) cleanups.push(onSignals(drainWith(". A second signal exits at once")));
    if (settings.captureConsole) cleanups.push(captureConsole());
    destination.onFake = () => {
      isFaked = true;
      runner.drain();
    };
    try {
      if (!this.#workerHooks.empty) await this.#workerHooks.start();
      if (processes) await processes.start(draining.signal);
      else if (!this.#processHooks.empty) await this.#processHooks.start();
      if (!isFaked) await runner.run();
      if (isFaked) await this.#standBy(draining.signal);
    } finally {
      destination.onFake = undefined;
      if (processes) await processes.close();
      await awaitReports(STOP_WAIT_MS);
      await this.#processHooks.stop();
      await this.#workerHooks.stop();
      for (const cleanup of cleanups) cleanup();
    }
  }

  /** Stands for the work at a balancer while a fake runs the handlers. */
  async #standBy(stopping: AbortSignal): Promise<void> {
    warnOnce(
      "faked worker",
      "a FakeClient serves this worker, so it takes no tasks from the default balancer: " +
        "if it should, close the fake before run(), or pass the option balancer",
      this.#settings.logger,
    );
    this.#lifetime.onReady();
    await new Promise((resolve) => onAbort(stopping, resolve));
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
  const exclusive = [...equipment.offers].flatMap(([name, offer]) => (offer.exclusive ? [name] : []));
  return { pool, watchdog, exclusive };
}
