// One order that passes through the versions of an application, on a balancer or on the fake.

import {
  defineJob,
  Worker,
  type Client,
  type HandlerOptions,
  type Task,
  type TaskContext,
  type WorkerOptions,
} from "@reparto/sdk/node";
import { FakeClient } from "@reparto/sdk/testing";
import { expect, onTestFinished } from "vitest";
import type { ZodType } from "zod";
import { balancer, client, logger } from "./setup.js";

export const KINDS = ["balancer", "fake"] as const;

/** A balancer retries it only when a test says so. */
export const order = defineJob<unknown>("order", { backoff: { initial: "1h" } });

/** What a handler gets beside its context. */
export interface Version {
  isNew: boolean;
  task: Task;
  /** Returns the function of a step with that effect. */
  does(effect: string): () => void;
}

export interface App extends Pick<WorkerOptions, "keepFailures"> {
  order(context: TaskContext, version: Version): Promise<unknown>;
  /** Returns the schema of the payload. */
  input?(isNew: boolean): ZodType;
  /** Adds further functions. */
  others?(worker: Worker, version: Omit<Version, "task">): unknown;
  errors?(isNew: boolean): WorkerOptions["errors"];
  /** Makes the order a plain function with these options. */
  plain?: HandlerOptions;
}

export class Deploys {
  readonly effects: string[] = [];
  /** What version 2 has logged. */
  readonly log: string[] = [];
  /** What `onError` has got for the order. */
  readonly errors: { error: unknown; willRetry: boolean }[] = [];
  #worker?: Worker;
  #onError?: () => void;

  private constructor(
    readonly tasks: Client,
    private readonly address: string | undefined,
    private readonly app: App,
  ) {}

  static async open(kind: (typeof KINDS)[number], app: App): Promise<Deploys> {
    const address = kind === "balancer" ? (await balancer()).grpc : undefined;
    const tasks = address ? client(address) : new FakeClient({ logger });
    if (!address) onTestFinished(() => tasks.close());
    return new Deploys(tasks, address, app);
  }

  /** Lets version 1 run the order "a" until it waits for the signal "go", and then deploys version 2. */
  static async begin(kind: (typeof KINDS)[number], app: App): Promise<Deploys> {
    const deploys = await Deploys.open(kind, app);
    await deploys.deploy(1);
    await deploys.enqueue();
    await deploys.waitsFor("go");
    await deploys.deploy(2);
    return deploys;
  }

  /** Replaces the worker. The fake has the new one at once. */
  async deploy(version: 1 | 2): Promise<void> {
    const worker = this.#newWorker(version === 2);
    if (this.tasks instanceof FakeClient) return void this.tasks.serve(worker);
    await this.#worker?.stop();
    this.#worker = worker;
    worker.run().catch(() => {}); // a test may end with unanswered tasks
    onTestFinished(() => worker.stop());
    await worker.ready;
  }

  async enqueue(id = "a"): Promise<void> {
    await this.tasks.enqueue(order, { card: "secret" }, { id });
  }

  waitsFor(signal: string, id = "a"): Promise<void> {
    return expect.poll(() => this.tasks.get(id)).toMatchObject({ awaitedSignals: [signal] });
  }

  /** Sends a signal, and resolves with "succeeded" or the reason of the order's failure. */
  async finish(signal = "go"): Promise<string> {
    await this.tasks.send("a", signal, "secret");
    return await this.outcome();
  }

  outcome(id = "a"): Promise<string> {
    return this.tasks.wait(id).then(
      () => "succeeded",
      (error: { reason: string }) => error.reason,
    );
  }

  /** Wakes the order, lets two attempts of version 2 fail, and rolls back. Resolves like `finish`. */
  async failAndRollBack(): Promise<string> {
    // The fake retries at once.
    if (!this.address) this.#onError = () => this.errors.length === 2 && void this.deploy(1);
    await this.tasks.send("a", "go", "secret");
    if (!this.address) return await this.outcome();
    for (const count of [1, 2]) {
      await expect.poll(() => this.errors.length).toBe(count);
      expect(this.errors.at(-1)).toMatchObject({ willRetry: true });
      await expect.poll(() => this.tasks.get("a")).toMatchObject({ state: "scheduled" });
      if (count === 2) await this.deploy(1);
      await this.tasks.runNow("a");
    }
    return await this.outcome();
  }

  #newWorker(isNew: boolean): Worker {
    const { app } = this;
    const worker = new Worker({
      balancer: this.address ?? "127.0.0.1:2",
      logger: isNew ? { ...logger, warn: (line: string) => this.log.push(line) } : logger,
      keepFailures: app.keepFailures,
      errors: app.errors?.(isNew),
      onError: (error, task, outlook) => {
        if (task.function !== "order") return;
        this.errors.push({ error, willRetry: outlook!.willRetry });
        this.#onError?.();
      },
    });
    const does = (effect: string) => () => void this.effects.push(effect);
    const handler = async (task: Task, context: TaskContext) =>
      void (await app.order(context, { isNew, task, does }));
    if (app.plain) worker.task("order", handler, app.plain);
    else worker.task(defineJob("order", { input: app.input?.(isNew) }), handler);
    worker.task("refund", does("refund"));
    app.others?.(worker, { isNew, does });
    return worker;
  }
}
