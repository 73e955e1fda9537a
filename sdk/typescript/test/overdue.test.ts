// Jobs whose handlers outlive the attempt's timeout.

import { setTimeout } from "node:timers/promises";
import { defineJob, Worker, type Client } from "@reparto/sdk/node";
import { FakeClient } from "@reparto/sdk/testing";
import { describe, expect, onTestFinished, test } from "vitest";
import { balancer, client, logger } from "./setup.js";

const options = { attemptTimeout: "1s", backoff: { initial: 1, maximum: 1 } } as const;

/** Resolves a while after the deadline, without noticing the stop. */
const outlast = (deadline: Date) => setTimeout(deadline.getTime() - Date.now() + 500);

describe.each(["balancer", "fake"])("with a %s", (door) => {
  async function start(equip: (worker: Worker) => void): Promise<Pick<Client, "run">> {
    const url = door === "balancer" ? (await balancer()).grpc : undefined;
    const worker = new Worker({ balancer: url, logger, drainTimeout: 1 });
    equip(worker);
    if (!url) {
      const fake = new FakeClient().serve(worker);
      onTestFinished(() => fake.close());
      return fake;
    }
    void worker.run().catch(() => {});
    onTestFinished(() => worker.stop());
    return client(url);
  }

  test.each([1, 2])("the late success of a job with %i attempts counts", async (maxAttempts) => {
    const job = defineJob<null>("job", { ...options, maxAttempts });
    const attempts: number[] = [];
    const c = await start((worker) =>
      worker.task(job, async ({ attempt }, { deadline }) => {
        attempts.push(attempt);
        await outlast(deadline);
      }),
    );
    await c.run(job, null);
    expect(attempts).toEqual([1]);
  });

  test.each([false, true])("a late step counts unless it has taken its signal: %s", async (takesSignal) => {
    const job = defineJob<null>("job", options);
    const calls: number[] = [];
    const c = await start((worker) =>
      worker.task(job, async ({ attempt }, { step, deadline }) => {
        await step(
          "invoice",
          async (current) => {
            calls.push(attempt);
            if (takesSignal) current.signal.throwIfAborted();
            if (attempt === 1) await outlast(deadline);
          },
          { attempts: 1 },
        );
        await step("mail", () => {});
      }),
    );
    await c.run(job, null);
    expect(calls).toEqual(takesSignal ? [1, 2] : [1]);
  });

  test("with retryWhileRunning, the retry does not wait", async () => {
    const job = defineJob<null>("job", options);
    const attempts: number[] = [];
    let release = () => {};
    const c = await start((worker) =>
      worker.task(
        job,
        async ({ attempt }) => {
          attempts.push(attempt);
          if (attempt === 1) await new Promise<void>((resolve) => (release = resolve));
        },
        { retryWhileRunning: true },
      ),
    );
    await c.run(job, null);
    release();
    expect(attempts).toEqual([1, 2]);
  });
});
