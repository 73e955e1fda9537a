// Runs that keep their decisions, children and values, with a real balancer and with the fake.

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { json, Retry, Snooze, Worker, type RunHandler, type Fail } from "@reparto/sdk/node";
import { FakeClient } from "@reparto/sdk/testing";
import { describe, expect, onTestFinished, test, vi } from "vitest";
import { encodeValue } from "../src/worker/steps/stored.js";
import { all, balancer, client, directory, echo, gate, logger, node, proxy, worker } from "./setup.js";

class Declined extends Error {}

describe.each(["balancer", "fake"])("with the %s", (kind) => {
  async function serve(main: RunHandler) {
    const b = kind === "balancer" ? await balancer() : undefined;
    const warnings: string[] = [];
    const warn = (line: string) => warnings.push(line);
    const w = new Worker({
      balancer: b?.grpc ?? "127.0.0.1:2",
      logger: { ...logger, warn },
      errors: [Declined],
    })
      .task("main", main)
      .task("echo", echo);
    if (b) void w.run();
    onTestFinished(() => w.stop());
    return { c: b ? client(b.grpc) : new FakeClient().serve(w), warnings };
  }

  /** Ends the first attempt, so that the handler runs again. */
  const restart = (attempt: number) =>
    attempt === 1 ? Promise.reject(new Retry("again", { after: 1 })) : undefined;

  test("a caught failure and the winner of a race outlast a wait and a retry", async () => {
    const charge = vi.fn().mockRejectedValueOnce(new Declined("no funds"));
    const mail = vi.fn().mockRejectedValueOnce(new Retry("down", { after: 1 }));
    const { c, warnings } = await serve(async (_, { step, start, sleep, client }) => {
      const charged = await step("charge", charge).catch(
        (error) => error instanceof Declined && error.message,
      );
      const ask = await start("ask", "approve", "", { manual: true });
      const answer = await Promise.race([
        ask.result().then(() => "in time"),
        sleep("limit", 20).then(() => "late"),
      ]);
      await step("answer", async () => void (await client.answer(ask.id, "yes")));
      await step("mail", mail);
      await sleep("survey", 20);
      return `${charged}, ${answer}`;
    });
    expect((await c.run("main", "")).text()).toBe("no funds, late");
    expect([charge.mock.calls.length, mail.mock.calls.length, warnings]).toEqual([1, 2, []]);
  });

  test("a loop that has lost a race loses it after a retry", async () => {
    let refunding = false;
    const poll = vi
      .fn()
      .mockRejectedValueOnce(new Declined("not paid"))
      .mockImplementationOnce(async () => {
        await vi.waitUntil(() => refunding);
        throw new Declined("not paid");
      });
    const { c } = await serve(async ({ attempt }, { step }) => {
      const paid = step("poll", poll)
        .catch(() => step("poll", poll))
        .then(() => true);
      const late = step("limit", () => vi.waitUntil(() => poll.mock.calls.length > 1)).then(() => false);
      if (await Promise.race([paid, late])) return "shipped";
      await step("refund", async () => {
        if (attempt > 1) return;
        refunding = true;
        await Promise.allSettled([paid]);
        throw new Retry("the bank is down", { after: 1 });
      });
      return "refunded";
    });
    expect((await c.run("main", "")).text()).toBe("refunded");
  });

  test("each item of a list gets its own child, in any order", async () => {
    const { c, warnings } = await serve(async ({ attempt }, { startAll, waitAll }) => {
      const children = await startAll("item", "echo", attempt === 1 ? [..."abbc"] : [..."cdbab"]);
      await restart(attempt);
      return (await waitAll(children)).map((result) => result.text()).join("");
    });
    const result = await c.run("main", "");
    expect([result.text(), warnings]).toEqual(["cdbab", []]);
    expect(await all(c.list({ parentId: result.taskId }))).toHaveLength(5);
  });

  test("single calls that have swapped their payloads fail, and one that merely differs warns", async () => {
    const { c, warnings } = await serve(async (task, { start }) => {
      const payloads = task.attempt === 1 ? "ab" : task.text();
      for (const [i, payload] of [...payloads].entries()) await start(`item/${i}`, "echo", payload);
      await restart(task.attempt);
    });
    for (const payloads of ["ba", "xba", "bx"]) {
      await expect(c.run("main", payloads, { id: payloads })).rejects.toMatchObject({
        reason: "CHILDREN_REORDERED",
      });
      expect(await all(c.list({ parentId: payloads }))).toHaveLength(2);
    }
    for (const payloads of ["xy", "bb", "aba"]) await c.run("main", payloads);
    const others = warnings.filter((line) => !line.includes("with CHILDREN_REORDERED"));
    expect(others).toEqual([expect.stringContaining('"item/0" was started with another')]);
    expect(warnings).toHaveLength(4);
  });

  test("a loop may give its children the date of each pass", async () => {
    let [day, passes] = [0, 0];
    const { c } = await serve(async (_, { call, startAll }) => {
      const reports: string[] = [];
      for (let i = 0; i <= day; i++) {
        reports.push((await call(`report/${i}`, "echo", `${day}`)).text());
      }
      await startAll("all", "echo", Array(day + 1).fill(`${day}`));
      if (day === 2) return reports.join("");
      if (++passes % 2 === 0) day++;
      throw new Snooze(1);
    });
    const result = await c.run("main", "");
    expect(result.text()).toBe("012");
    expect(await all(c.list({ parentId: result.taskId }))).toHaveLength(6);
  });

  test("a run holds more than one message, and each value at most one", async () => {
    const { c } = await serve(async (task, { step, startAll, waitAll }) => {
      const children = await startAll(
        "part",
        "echo",
        ["a", "b", "c"].map((each) => each.repeat(2 << 20)),
      );
      const parts = await waitAll(children);
      const values = [await step("x", () => "x".repeat(2 << 20)), await step("y", () => "y".repeat(2 << 20))];
      if (task.attempt < 3) throw new Snooze(1);
      const refusal = await step("z", () => "z".repeat((3 << 20) + 1)).catch((error: Fail) => error.reason);
      return `${[...parts.map((part) => part.text()), ...values].map((text) => text[0]! + text.length / 2 ** 20)} ${refusal}`;
    });
    expect((await c.run("main", "")).text()).toBe("a2,b2,c2,x2,y2 NOTES_TOO_LARGE");
  });

  test("a step keeps what JSON has no form for, and warns of what it changes", async () => {
    const value = { ids: new Set([2n ** 70n]), rates: new Map([[1, [NaN, -Infinity]]]), raw: { $js: "Map" } };
    const seen: unknown[] = [];
    const { c, warnings } = await serve(async ({ attempt }, { step, checkpoint, saved }) => {
      const kept = await step("kept", () => value);
      kept.rates satisfies Map<number, number[]>;
      await checkpoint("cursor", 5n);
      seen.push([kept, await saved("cursor"), await step("date", () => [new Date(0)])]);
      await restart(attempt);
    });
    const { taskId } = await c.run("main", "");
    expect(seen).toStrictEqual(Array(2).fill([value, 5n, [new Date(0).toJSON()]]));
    expect(warnings).toEqual([expect.stringContaining('"date" does not survive: at "value[0]"')]);
    const { steps } = await c.get(taskId, { steps: true, payload: true });
    expect(steps!.slice(1).map(({ value }) => value!.text())).toEqual([
      'js1:{"$js":"bigint","of":"5"}',
      '["1970-01-01T00:00:00.000Z"]',
    ]);
  });
});

test("what 0.4.0 could save is still stored as plain JSON", () => {
  class Tags extends Set<string> {
    toJSON = () => [...this];
  }
  const chart = { [Symbol.toStringTag]: "Map", zoom: 3 };
  const lookalikes = ["js1:1", { $js: "Map", of: [] }, chart];
  for (const value of [...lookalikes, new Tags("a"), Buffer.from("a"), new Date(0)])
    expect(String(encodeValue([value]).bytes)).toBe(JSON.stringify([value]));
});

test("a failure keeps its class in a child process", async () => {
  const b = await balancer();
  node("test/blocking-worker.mjs", json({ balancer: b.grpc, slots: 1 }));
  expect((await client(b.grpc).run("saga", "")).text()).toBe("true");
});

describe("without contact, no step begins", () => {
  test.each([true, false])("until it is back; the task is cancelled meanwhile: %s", async (cancels) => {
    const b = await balancer("--reconnect-window=1m");
    const network = await proxy(b.grpc);
    const c = client(b.grpc);
    const [between, charge, warn, called, ended] = [gate(), vi.fn(), vi.fn(), vi.fn(), vi.fn()];
    const main: RunHandler = async (task, context) => {
      await between.handler(task, context);
      const charged = context.step("charge", charge);
      called();
      await charged.finally(ended);
      return `${task.attempt}`;
    };
    worker(network.url, { main }, { logger: { ...logger, warn } });
    const id = await c.enqueue("main", "");
    await between.entered();
    network.freeze();
    network.cut();
    await expect.poll(() => warn).toHaveBeenCalled();
    between.release();
    await expect.poll(() => called).toHaveBeenCalled();
    expect(charge).not.toHaveBeenCalled();
    if (cancels) await c.cancel(id);
    network.thaw();
    await expect.poll(() => ended).toHaveBeenCalled();
    expect(charge).toHaveBeenCalledTimes(cancels ? 0 : 1);
    if (!cancels) expect((await c.wait(id)).text()).toBe("1");
  });

  test("in a child process", async () => {
    const b = await balancer("--reconnect-window=1m");
    const network = await proxy(b.grpc);
    const c = client(b.grpc);
    const file = join(directory(), "go");
    const w = node("test/blocking-worker.mjs", json({ balancer: network.url, slots: 1 }));
    const id = await c.enqueue("gate", file);
    await w.prints(`${id} runs`);
    network.freeze();
    network.cut();
    await w.prints("lost the connection");
    writeFileSync(file, "");
    await w.prints(`${id} has called`);
    await c.cancel(id);
    network.thaw();
    const next = await c.run("gate", file);
    await w.prints(`${next.taskId} is charged`);
    expect(w.output()).not.toContain(`${id} is charged`);
  });
});
