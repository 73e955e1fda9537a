import { createHash } from "node:crypto";
import { createClient, defineFunction, Fail, json, Retry, Worker } from "@reparto/sdk/node";
import { call } from "@reparto/sdk/testing";
import { expect, onTestFinished, test } from "vitest";
import { balancer, client, directory, echo, logger } from "./setup.js";

const ocr = defineFunction<number, { text: string }>("ocr");

function books(url: string, more: (worker: Worker) => unknown = () => {}, maxInMemory?: number) {
  const worker = new Worker({ balancer: url, logger, drainTimeout: 1, maxInMemory })
    .task("echo", echo)
    .task(ocr, (task) => {
      if (task.json() < 0) throw new Fail("TORN");
      return { text: `page ${task.json()}` };
    })
    .task("merge", (task) =>
      task
        .results(ocr)
        .map((page) => page.text)
        .join(" / "),
    );
  more(worker);
  worker.run().catch(() => {});
  onTestFinished(() => worker.stop());
}

test.each(["grpc", "http"] as const)(
  "a chain pipes results unless a step has an input, by %s",
  async (port) => {
    const b = await balancer();
    books(b.grpc, (w) => w.task("append", (task) => task.inputs[0]!.text() + task.text()));
    const c = client(b[port], port);
    const steps = [{ function: "echo", input: "a" }, "echo", { function: "append", input: "b" }, "echo"];
    expect(await c.chain(steps, { id: "c" })).toBe("c");
    expect((await c.wait("c")).text()).toBe("ab");
    expect((await c.get("c.3")).after).toEqual(["c.2"]);
  },
);

test("a join gets typed results in the order of the items", async () => {
  const { grpc } = await balancer();
  const c = client(grpc);
  const numbers = [...Array(1200).keys()];
  const id = await c.mapJoin(ocr, numbers, "merge");
  expect(await c.get(id)).toMatchObject({ state: "scheduled", waiting: 1200 });
  books(grpc);
  expect((await c.wait(id)).text()).toBe(numbers.map((n) => `page ${n}`).join(" / "));
  expect((await c.wait(await c.mapJoin(ocr, [], "merge"))).text()).toBe("");
});

test("a failure cancels the join, unless it always runs", async () => {
  const { grpc } = await balancer();
  books(grpc, (w) =>
    w.task("report", (task) => json(task.inputs.map((i) => [i.state, i.failure?.reason ?? ""]))),
  );
  const c = client(grpc);
  await c.mapJoin(ocr, [1, -1], "merge", { id: "book" });
  await expect(c.wait("book")).rejects.toMatchObject({ reason: "DEPENDENCY_FAILED" });
  expect((await c.get("book")).causeId).toBe("book.2");
  const id = await c.mapJoin(ocr, [1, -1], { function: "report", after: { always: true } });
  expect((await c.wait(id)).json()).toEqual([
    ["succeeded", ""],
    ["failed", "TORN"],
  ]);
});

test("concurrent calls keep a task behind its dependency", async () => {
  const c = client((await balancer()).grpc);
  const large = new Uint8Array(1 << 20); // fills a request
  const ids = [...Array(8).keys()].map((n) => `t${n}`);
  expect(await Promise.all(ids.map((id, n) => c.enqueue("echo", large, { id, after: ids[n - 1] })))).toEqual(
    ids,
  );
});

test("the second attempt of a handler joins the graph of the first", async () => {
  const { grpc } = await balancer();
  const counted: string[] = [];
  books(grpc, (w) =>
    w
      .task("count", (task) => (counted.push(task.text()), json({ text: task.text() })))
      .task("split", async (task, { client }) => {
        const id = await client.mapJoin("count", task.text().split(","), "merge", {
          id: task.childId("book"),
        });
        if (task.attempt === 1) throw new Retry("once more");
        return id;
      }),
  );
  const c = client(grpc);
  const book = (await c.run("split", "a,b", { id: "upload" })).text();
  expect([book, (await c.wait(book)).text(), counted.sort()]).toEqual(["upload:book", "a / b", ["a", "b"]]);
});

test("large results reach a join, and those beyond maxInMemory as streams", async () => {
  const { grpc } = await balancer(`--blobs=file:${directory()}`);
  const add = (w: Worker) =>
    w
      .task("zeros", (task) => new Uint8Array(Number(task.text())))
      .task("sizes", async ({ inputs: [first, second] }) => {
        expect(() => second!.bytes()).toThrow("maxInMemory");
        let streamed = 0;
        for await (const chunk of second!.stream()) streamed += chunk.length;
        return json([first!.bytes().length, streamed]);
      });
  books(grpc, add, 6 << 20);
  const c = client(grpc);
  const id = await c.mapJoin("zeros", [`${4 << 20}`, `${5 << 20}`], "sizes");
  expect((await c.wait(id)).json()).toEqual([4 << 20, 5 << 20]);
});

test("invalid graphs are refused before anything is sent", async () => {
  const c = createClient({ balancer: "127.0.0.1:1", logger });
  onTestFinished(() => c.close());
  await expect(c.chain([])).rejects.toThrow("at least one");
  await expect(c.chain(["a", { function: "b", after: "x" }])).rejects.toThrow("step 2 has an after");
  await expect(c.chain([{ function: "a", payload: "x" } as never])).rejects.toThrow("did you mean input?");
  await expect(c.chain(["a"], { priority: 1 } as never)).rejects.toThrow("pass it to each step");
  await expect(c.mapJoin("a", Array(10_001).fill(""), "b")).rejects.toThrow("more than 10000");
  await expect(c.mapJoin("a", "text", "b")).rejects.toThrow("invalid items");
  await expect(c.enqueue("a", "", { after: new Set(["x"]) as never })).rejects.toThrow(
    "invalid options of after",
  );
});

test("handlers can be tested with inputs", async () => {
  expect(await call((task) => task.results(ocr), "", { inputs: [json({ text: "a" })] })).toEqual([
    { text: "a" },
  ]);
  for (const [input, reason] of [
    [new Fail("TORN"), "DEPENDENCY_FAILED"],
    ["{", "INVALID_PAYLOAD"],
  ] as const)
    await expect(call((task) => task.results(ocr), "", { inputs: [input] })).rejects.toMatchObject({
      reason,
    });
});

test("child IDs are valid for any parent", async () => {
  const child = (id: string) => call((task) => task.childId("x"), "", { id });
  expect(await child("a@finish-1")).toBe("a:finish-1:x");
  const digest = createHash("sha256").update("p".repeat(128)).digest("hex").slice(0, 32);
  expect(await child("p".repeat(128))).toBe(`${"p".repeat(31)}-${digest}:x`);
});

test("a bulk retry counts the dependents that it leaves, and those that it includes", async () => {
  const c = client((await balancer()).grpc);
  await c.enqueue("first", "", { id: "first" });
  await c.enqueue("second", "", { id: "second", after: "first" });
  for (const [includeDependents, dependents] of [
    [true, { retried: 1, left: 0 }],
    [false, { retried: 0, left: 1 }],
  ] as const) {
    await c.cancel("first");
    await expect.poll(() => c.get("second")).toMatchObject({ state: "cancelled" });
    const result = await c.retryTasks({ function: "first" }, { includeDependents });
    expect(result).toMatchObject({ changed: 1, dependents });
  }
  await c.cancel("first");
  expect(await c.retryTasks({ function: "second" })).toMatchObject({ changed: 1, dependencies: 1 });
});
