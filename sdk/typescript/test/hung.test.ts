import dns from "node:dns";
import { Code } from "@connectrpc/connect";
import { expect, onTestFinished, test, vi } from "vitest";
import { TaskService } from "../src/gen/reparto/v1/task_pb.js";
import { Refusals } from "../src/worker/refusals.js";
import type { Ending } from "../src/worker/session.js";
import { fake, refusal } from "./fake.js";
import { balancer, client, gate, proxy, worker } from "./setup.js";

test("if one address of a name hangs, calls of every kind go on at another", async () => {
  const [a, b] = await Promise.all([balancer(), balancer()]);
  const held = gate();
  worker(a.grpc, { where: () => "a", held: held.handler });
  worker(b.grpc, { where: () => "b", held: () => "b" });
  const front = await proxy(a.grpc);
  const { port } = new URL(front.url);
  await proxy(b.grpc, Number(port), "127.0.0.2");
  const found = () => ["127.0.0.1", "127.0.0.2"].map((address) => ({ address, family: 4 }));
  const lookup = vi.spyOn(dns, "lookup");
  lookup.mockImplementation(((_: string, __: object, done: (...answer: unknown[]) => void) =>
    setImmediate(() => done(null, found()))) as never);
  onTestFinished(() => lookup.mockRestore());

  const direct = client(b.grpc);
  await direct.run("where", "", { id: "done" });
  await direct.cancel(await direct.enqueue("none", "", { id: "cancelled" }));
  const [streaming, waiting, enqueuing, retrying] = [1, 2, 3, 4].map(() => client(`localhost:${port}`));
  for (const c of [waiting!, enqueuing!, retrying!]) await c.enqueue("none", "");
  const moved = streaming!.submit("held", "", { idempotent: true });
  const kept = streaming!.submit("held", "");
  await held.entered(2);
  front.freeze();

  const results = await Promise.all([
    moved,
    streaming!.submit("where", "", { idempotent: true }),
    waiting!.wait("done"),
    enqueuing!.enqueue("where", "").then((id) => direct.wait(id)),
  ]);
  expect(results.map((result) => result.text())).toEqual(["b", "b", "b", "b"]);
  expect((await streaming!.submit("where", "")).text()).toBe("b");
  expect(await retrying!.retry("cancelled")).toMatchObject({ state: "queued" });
  // A task that may not run twice stays where it is, and survives a stall that passes.
  front.thaw();
  held.release();
  expect((await kept).text()).toBe("released");
});

test.each([
  [0, "a"],
  [20_000, "NO_CONNECTION"],
])("only the default connectTimeout outlasts a drain (%i)", async (connectTimeout, outcome) => {
  const now = performance.now.bind(performance);
  let calls = 0;
  const clock = vi.spyOn(performance, "now").mockImplementation(() => now() + (calls > 1 ? 30_000 : 0));
  onTestFinished(() => clock.mockRestore());
  const { url } = await fake((router) =>
    router.rpc(TaskService.method.enqueue, () => {
      if (++calls < 3) throw refusal(Code.Unavailable, "DRAINING");
      return { results: [{}] };
    }),
  );
  const enqueued = client(url, "grpc", { connectTimeout }).enqueue("f", "", { id: "a" });
  expect(await enqueued.catch((error) => error.reason)).toBe(outcome);
});

test("a token that has worked is given up after a minute of refusals in a row", () => {
  const ending = (code: Code, reason: string, ack?: object) => ({ error: { code, reason }, ack }) as Ending;
  const bad = ending(Code.Unauthenticated, "BAD_TOKEN");
  const expired = ending(Code.Unauthenticated, "TOKEN_EXPIRED");
  const endings: [seconds: number, Ending][] = [
    [0, ending(Code.Unavailable, "", {})],
    [1, bad],
    [50, ending(Code.Unauthenticated, "")],
    [70, expired],
    [200, expired],
    [201, bad],
    [260, bad],
    [261, bad],
  ];
  const refusals = new Refusals();
  expect(endings.findIndex(([seconds, end]) => refusals.isFinal(end, 1000 * seconds))).toBe(7);
  expect(new Refusals().isFinal(bad, 0)).toBe(true);
});
