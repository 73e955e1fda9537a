// A result after a stop is void only if the user's own code could have acted on the stop.

import { sentryHooks, type RunContext } from "@reparto/sdk/node";
import { expect, test } from "vitest";
import { scripted } from "./scripted.js";
import { balancer, client, directory, worker } from "./setup.js";

const ignore = () => {};

/** Runs a handler that does `act` after its task was cancelled, and then returns. */
async function answerAfterCancel(act: (context: RunContext) => unknown, withSentry = false) {
  const { worker, assign } = await scripted({ slots: 1, prefetch: 1 });
  if (withSentry) {
    const scope = { clearBreadcrumbs: ignore, setTags: ignore, setTransactionName: ignore };
    worker.use(sentryHooks({ withIsolationScope: (run) => run(scope), captureException: ignore }).middleware);
  }
  let proceed: (() => void) | undefined;
  worker.task("f", async (_, context) => {
    await new Promise<void>((resolve) => (proceed = resolve));
    await act(context);
    return "done";
  });
  const [task, marker] = [assign("f", { lastAttempt: true, takesSaves: true }), assign("f")];
  await expect.poll(() => proceed).toBeDefined();
  task.cancel();
  marker.cancel();
  await marker.result();
  proceed!();
  const { failure, result } = await task.result();
  return failure?.reason ?? Buffer.from(result).toString();
}

test("the result of a handler that could not notice the stop counts", async () => {
  expect(await answerAfterCancel(({ log, progress }) => (log("x"), progress(1)))).toBe("done");
  expect(await answerAfterCancel(ignore, true)).toBe("done");
});

test.each<[string, (context: RunContext) => unknown]>([
  ["takes the signal", ({ signal }) => signal.aborted],
  ["catches the error of emit", ({ emit }) => emit("x").catch(ignore)],
  ["catches the error of a step", ({ step }) => step("a", ignore).catch(ignore)],
  ["catches the error of a sleep", ({ sleep }) => sleep("a", "1s").catch(ignore)],
])("the result of a handler that %s is void", async (_, act) => {
  expect(await answerAfterCancel(act)).toBe("CANCELLED");
});

test.each([4, 4e6])("a result of %i bytes after the timeout ends the task", async (size) => {
  const b = await balancer(`--blobs=file:${directory()}`);
  const c = client(b.grpc);
  const hasTimedOut = async (id: string) => (await c.get(id)).state === "scheduled";
  worker(b.grpc, {
    async slow({ id }) {
      await expect.poll(() => hasTimedOut(id)).toBe(true);
      return new Uint8Array(size);
    },
  });
  const result = await c.run("slow", "", { attemptTimeout: "1s", backoff: { initial: "1h" } });
  expect([result.size, result.attempt]).toEqual([size, 1]);
});
