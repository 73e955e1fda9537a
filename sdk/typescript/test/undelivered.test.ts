import { once } from "node:events";
import { Worker } from "@reparto/sdk/node";
import { expect, test } from "vitest";
import { balancer, client } from "./setup.js";

test("a worker that stops without its balancer counts the undelivered results", async () => {
  const b = await balancer("--drain-timeout=1ms");
  const events = new EventTarget();
  const warnings: string[] = [];
  const warn = (line: string) => {
    warnings.push(line);
    if (line.includes("no connection to")) events.dispatchEvent(new Event("disconnected"));
  };
  const disconnected = once(events, "disconnected");
  const begun = Promise.all([once(events, "finishes"), once(events, "hangs")]);
  const w = new Worker({ balancer: b.grpc, logger: { info() {}, warn }, slots: 2, drainTimeout: 100 });
  w.task("hold", async (task, { signal }) => {
    events.dispatchEvent(new Event(task.id));
    if (task.id === "finishes") return void (await disconnected);
    await once(signal, "abort");
    signal.throwIfAborted();
  });
  const ended = expect(w.run()).rejects.toThrow("left 2 tasks unanswered");
  const c = client(b.grpc);
  for (const id of ["finishes", "hangs"]) await c.enqueue("hold", "", { id });
  await begun;
  await b.stop();
  await disconnected;
  await w.stop();
  await ended;
  expect(warnings.at(-1)).toMatch(
    /results of 1 finished tasks were not delivered, .* run again: no connection to/,
  );
});
