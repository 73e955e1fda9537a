// The reader of output in trouble. clients.test.ts has its ordinary cases.

import { Code } from "@connectrpc/connect";
import type { WorkerContext } from "@reparto/sdk/node";
import { expect, test } from "vitest";
import { TaskService, type ReadOutputRequest } from "../src/gen/reparto/v1/task_pb.js";
import { fake, refusal } from "./fake.js";
import { all, balancer, client, directory, gate, proxy, worker } from "./setup.js";

test.each(["grpc", "http"] as const)(
  "by %s, no item is lost or repeated over cuts and a killed balancer",
  async (port) => {
    const store = `--store=file:${directory()}`;
    let b = await balancer(store);
    const [reader, writer] = [await proxy(b[port]), await proxy(b.grpc)];
    const g = gate();
    worker(writer.url, {
      async count(task, context) {
        for (let n = 1; n <= 400; n++) {
          await (context as WorkerContext).emit(`${n}`.padEnd(1000));
          if (n === 200) await g.handler(task, context);
        }
      },
    });
    const c = client(reader.url, port);
    const numbers: number[] = [];
    for await (const item of c.output(await c.enqueue("count", ""))) {
      expect(item).toMatchObject({ kind: "data", attempt: 1, restarted: false, skipped: 0 });
      if (numbers.push(Number(item.text())) % 70 === 0) reader.cut();
      if (numbers.length !== 200) continue;
      await b.stop();
      g.release();
      b = await balancer(store);
      [reader.target, writer.target] = [b[port], b.grpc];
    }
    expect(numbers).toEqual(Array.from({ length: 400 }, (_, i) => i + 1));
  },
);

test("a late reader learns how many items are no longer kept", async () => {
  const b = await balancer("--max-task-output=64KiB");
  worker(b.grpc, {
    async flood(_, context) {
      for (let n = 0; n < 60; n++) await (context as WorkerContext).emit(new Uint8Array(16 << 10));
    },
  });
  const c = client(b.grpc);
  await c.run("flood", "", { id: "a" });
  const items = await all(c.output("a"));
  expect(items[0]!.skipped).toBeGreaterThan(0);
  expect(items.reduce((sum, { kind, skipped }) => sum + skipped + Number(kind === "data"), 0)).toBe(60);
});

test("the reader continues after each passing end of a stream, and reports a gap at the end", async () => {
  const requests: ReadOutputRequest[] = [];
  const ends = [
    undefined,
    refusal(Code.Aborted, "SEND_BLOCKED"),
    refusal(Code.Unauthenticated, "TOKEN_EXPIRED"),
    refusal(Code.Unavailable, "STORE_UNAVAILABLE"),
  ];
  const { url } = await fake((router) =>
    router.rpc(TaskService.method.readOutput, async function* (request) {
      const n = requests.push(request);
      yield {};
      if (request.taskId === "deleted") throw refusal(Code.NotFound, "TASK_NOT_FOUND");
      yield n > ends.length ? { skipped: 3n, task: {} } : { position: `1:${n}` };
      if (ends[n - 1]) throw ends[n - 1];
    }),
  );
  const c = client(url);
  expect(await all(c.output("a"))).toMatchObject([{ kind: "notice", position: "1:4", skipped: 3 }]);
  expect(requests.map(({ after }) => after)).toEqual(["", "1:1", "1:2", "1:3", "1:4"]);
  await expect(all(c.output("deleted"))).rejects.toMatchObject({
    reason: "TASK_NOT_FOUND",
    taskId: "deleted",
  });
});

test("without a balancer, only a reader that follows outlasts connectTimeout", async () => {
  const b = await balancer();
  await b.stop();
  const c = client(b.grpc, "grpc", { connectTimeout: 20 });
  const following = all(c.output("a")).catch((error) => error);
  await expect(all(c.output("a", { follow: false }))).rejects.toMatchObject({ reason: "NO_CONNECTION" });
  c.close();
  expect(await following).toMatchObject({ reason: "CLIENT_CLOSED" });
});
