import { Socket } from "node:net";
import { onAbort } from "../../abort.js";
import type { Saved } from "../../gen/reparto/v1/worker_pb.js";
import { Queue } from "../../queue.js";
import { captureConsole } from "../console.js";
import { Executor, type Equipment } from "../executor.js";
import { Cancelled } from "../handler.js";
import type { Hooks } from "../hooks.js";
import { Job, type Host, type Outcome } from "../job.js";
import type { Settings } from "../options.js";
import type { Origin, Sink } from "../output.js";
import type { CurrentStep, SaveRequest } from "../steps/host.js";
import { Stragglers } from "../stragglers.js";
import { catchStrays } from "../strays.js";
import { areReportsUnderWay, awaitReports } from "../under-way.js";
import { Watchdog } from "../watchdog.js";
import { frameReader, ORDERS_FD, REPORT_MS, ROLE, writeEvent, type Order, type Role } from "./messages.js";

/** Returns the role of this process, if it is the child of a worker. */
export function childRole(): Role | undefined {
  return (globalThis as { [ROLE]?: Role })[ROLE];
}

/** Runs the parent's jobs until the process ends. Any other worker of the module stays idle here. */
export async function serveParent(
  role: Role,
  settings: Settings,
  equipment: Equipment,
  hooks: Hooks,
): Promise<never> {
  if (settings.processes && String([...equipment.offers.keys()]) === String(role.functions)) {
    role.functions = []; // a second worker with the same functions must not serve too
    await hooks.start().catch(async (error: unknown) => {
      console.error(error);
      await hooks.stop();
      process.exit(1); // also if the module would catch the error
    });
    new Parent(settings, equipment, hooks).serve();
  }
  return new Promise(() => {});
}

/** The parent, as a child sees it. It sends one job at a time. */
class Parent implements Host, Sink {
  limits = { payload: 0, minBlob: Infinity };
  readonly endsProcess = true;
  readonly #signalled = new AbortController();
  readonly stopping = this.#signalled.signal;
  readonly #executor: Executor;
  readonly #stragglers: Stragglers;
  /** The calls of `emit` that the parent has not confirmed. */
  readonly #emits = new Queue<{ resolve(): void; reject(reason: unknown): void }>();
  /** The functions whose dropped data the parent knows of. */
  readonly #dropping = new Set<string>();
  /** The saves that the parent has not answered. */
  readonly #saves = new Map<number, (saved: Saved) => void>();
  /** The steps that wait until the parent lets them begin. */
  readonly #asks = new Queue<() => void>();
  #lastSave = 0;
  #job?: Job;
  #lastProgress = "";

  constructor(
    private readonly settings: Settings,
    equipment: Equipment,
    private readonly hooks: Hooks,
  ) {
    this.#executor = new Executor(settings, equipment, this, new Watchdog([...equipment.offers.keys()]));
    this.#stragglers = new Stragglers(settings);
  }

  serve(): void {
    // What a finished handler has left behind must not end the next one's process.
    if (this.settings.catchRejections)
      catchStrays((owner) => owner === this.#job?.owner && !this.#job.answer);
    if (this.settings.captureConsole) captureConsole();
    for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => this.#signalled.abort());
    const read = frameReader<Order>((order) => this.#obey(order));
    // The pipe breaks only with the parent, and then the guard ends this process.
    new Socket({ fd: ORDERS_FD }).on("data", read).on("error", () => {});
    writeEvent({ kind: "ready" });
  }

  finish(job: Job, outcome: Outcome): void {
    if (job.answer) return;
    job.finish(outcome);
    this.#saves.clear();
    this.#asks.clear();
    for (const { resolve } of this.#emits.clear()) resolve(); // the parent has their items
    const { maxMemory } = this.settings.processes!;
    const tooLarge = maxMemory > 0 && process.memoryUsage.rss() > maxMemory;
    const spent = tooLarge || outcome.failure?.reason === "PANIC";
    const reporting = areReportsUnderWay();
    writeEvent({ kind: "outcome", outcome, spent, reporting });
    if (reporting) void awaitReports(REPORT_MS).then(() => writeEvent({ kind: "reported" }));
  }

  save(_: Job, request: SaveRequest): Promise<Saved> {
    const id = ++this.#lastSave;
    writeEvent({ kind: "save", id, request });
    return new Promise((resolve) => this.#saves.set(id, resolve));
  }

  // Only the parent knows whether it has contact with the balancer.
  contact(): Promise<void> {
    writeEvent({ kind: "ask" });
    return new Promise((resolve) => this.#asks.push(resolve));
  }

  // As with progress, the parent times the step.
  onStep(job: Job, step: CurrentStep | undefined): void {
    if (!job.answer) writeEvent({ kind: "step", step });
  }

  // Only the parent sees all slots.
  onOwnCall(job: Job, called: string, change: 1 | -1): void {
    if (!job.answer) writeEvent({ kind: "ownCall", called, change });
  }

  // The parent warns, once for all processes.
  onDroppedData({ answer, assigned }: Job): void {
    if (answer || this.#dropping.has(assigned.function)) return;
    this.#dropping.add(assigned.function);
    writeEvent({ kind: "dropped" });
  }

  sinkOf(): Sink {
    return this;
  }

  emit(data: Uint8Array, origin?: Origin): Promise<void> {
    writeEvent({ kind: "emit", data, origin });
    return new Promise((resolve, reject) => this.#emits.push({ resolve, reject }));
  }

  log(line: string): void {
    writeEvent({ kind: "log", line });
  }

  // Only the parent can limit the rate: no timer fires here while a handler blocks.
  progress(percent: number, message: string): void {
    const report = `${percent} ${message}`;
    if (report !== this.#lastProgress) writeEvent({ kind: "progress", percent, message });
    this.#lastProgress = report;
  }

  #obey(order: Order): void {
    switch (order.kind) {
      case "run":
        return this.#run(order);
      case "cancel":
        return this.#job?.cancel(new Cancelled(order.reason));
      case "emitted":
        return this.#emits.shift()?.resolve();
      case "begin":
        return this.#asks.shift()?.();
      case "saved":
        this.#saves.get(order.id)?.(order.saved);
        return void this.#saves.delete(order.id);
      case "exit":
        void this.#exit();
    }
  }

  #run({ assigned, remainingMs, limits, trace }: Order & { kind: "run" }): void {
    const job = (this.#job = new Job(assigned, 0, this.#stragglers));
    job.state = "running";
    job.deadline = performance.now() + remainingMs;
    job.span = trace && this.settings.tracing?.remote(trace);
    onAbort(job.signal, (reason) => this.#emits.clear().forEach(({ reject }) => reject(reason)));
    onAbort(job.signal, () => job.answer || writeEvent({ kind: "aborted" }));
    this.limits = limits;
    this.#lastProgress = "";
    writeEvent({ kind: "started" });
    this.#executor.run(job);
  }

  async #exit(): Promise<void> {
    const written = (stream: NodeJS.WriteStream) => new Promise((resolve) => stream.write("", resolve));
    await this.hooks.stop();
    await Promise.allSettled([
      awaitReports(REPORT_MS),
      this.settings.tracing?.flush(),
      written(process.stdout),
      written(process.stderr),
    ]);
    process.exit(0);
  }
}
