import dns from "node:dns";
import { Worker } from "@reparto/sdk/node";
import { Code } from "@connectrpc/connect";
import { expect, onTestFinished, test, vi } from "vitest";
import { TaskService } from "../src/gen/reparto/v1/task_pb.js";
import { fake, refusal } from "./fake.js";
import { balancer, client, directory, echo, gate, logger, proxy, worker } from "./setup.js";

/** Makes balancers.test a name whose addresses 127.0.0.1 and 127.0.0.2 lead to two targets. */
async function nameFor(first: string, second: string) {
  const front = await proxy(first);
  const { port } = new URL(front.url);
  const back = await proxy(second, Number(port), "127.0.0.2");
  const name = { url: `balancers.test:${port}`, front, back, listed: [] as string[] };
  const lookup = vi.spyOn(dns, "lookup");
  lookup.mockImplementation(((_: string, __: object, done: (...answer: unknown[]) => void) =>
    setImmediate(() => {
      const found = name.listed.map((address) => ({ address, family: address.includes(":") ? 6 : 4 }));
      done(found.length > 0 ? null : new Error("no such host"), found);
    })) as never);
  onTestFinished(() => lookup.mockRestore());
  return name;
}

test("a worker with allAddresses follows the name", async () => {
  const [a, b] = await Promise.all([balancer(), balancer()]);
  const name = await nameFor(a.grpc, b.grpc);
  const warnings: string[] = [];
  worker(
    name.url,
    { echo },
    { allAddresses: true, logger: { ...logger, warn: (line) => warnings.push(line) } },
  );
  await vi.waitUntil(() => warnings.some((line) => line.includes("no such host")));
  name.listed = ["::1", "127.0.0.1"];
  expect((await client(a.grpc).submit("echo", "a")).text()).toBe("a");
  name.listed = ["127.0.0.2"];
  expect((await client(b.grpc).submit("echo", "b")).text()).toBe("b");
  expect((await client(a.grpc).submit("echo", "c", { failFast: true })).text()).toBe("c");
  await a.stop();
  expect((await client(b.grpc).submit("echo", "d")).text()).toBe("d");
  expect(warnings.join()).not.toContain("::1");
});

test.each([
  { node: "a", stops: false },
  { node: "renamed", stops: false },
  { node: "a", stops: true },
])("a task follows its balancer to a new address: %o", async ({ node, stops }) => {
  const store = `--store=file:${directory()}`;
  const before = await balancer(store, "--node=a");
  const name = await nameFor(before.grpc, before.grpc);
  name.listed = ["127.0.0.1"];
  const long = gate();
  const running = worker(name.url, { long: long.handler }, { allAddresses: true, drainTimeout: 60_000 });
  const id = await client(before.grpc).enqueue("long", "");
  await long.entered();
  await before.stop();
  if (stops) void running.stop();
  name.back.target = (await balancer(store, `--node=${node}`)).grpc;
  name.listed = ["127.0.0.2"];
  long.release();
  expect((await client(name.back.target).wait(id)).text()).toBe("released");
  expect(long.signals).toHaveLength(1);
  await running.stop();
});

test("tasks follow balancers that exchange their addresses", async () => {
  const stores = [directory(), directory()];
  const start = () => Promise.all(stores.map((store) => balancer(`--store=file:${store}`)));
  const before = await start();
  const name = await nameFor(before[0]!.grpc, before[1]!.grpc);
  name.listed = ["127.0.0.1", "127.0.0.2"];
  const long = gate();
  const running = worker(name.url, { long: long.handler }, { allAddresses: true });
  for (const { grpc } of before) await client(grpc).enqueue("long", "", { id: "t" });
  await long.entered(2);
  await Promise.all(before.map((one) => one.stop()));
  const after = await start();
  [name.front.target, name.back.target] = [after[1]!.grpc, after[0]!.grpc];
  long.release();
  for (const { grpc } of after) await client(grpc).wait("t");
  expect(long.signals).toHaveLength(2);
  await running.stop();
});

test("if one of its balancers refuses it for good, the worker ends", async () => {
  const { grpc } = await balancer();
  const name = await nameFor(grpc, grpc); // the same ID registers twice
  name.listed = ["127.0.0.1", "127.0.0.2"];
  const twice = new Worker({ balancer: name.url, allAddresses: true, logger }).task("echo", echo);
  await expect(twice.run()).rejects.toMatchObject({ reason: "SESSION_REPLACED" });
});

test("a client leaves an address whose store fails", async () => {
  let refused = 0;
  const cutOff = await fake((router) =>
    router.service(TaskService, {
      enqueue() {
        refused++;
        throw refusal(Code.Unavailable, "STORE_UNAVAILABLE");
      },
    }),
  );
  const well = await balancer();
  const name = await nameFor(cutOff.url, well.grpc);
  name.listed = ["127.0.0.1", "127.0.0.2"];
  const both = client(name.url);
  const ids = await Promise.all([1, 2, 3].map(() => both.enqueue("echo", "")));
  for (const id of ids) expect(await client(well.grpc).get(id)).toMatchObject({ state: "queued" });
  expect(refused).toBe(1);
});

test("a client leaves an address that drains", async () => {
  const refuse = (): never => {
    throw refusal(Code.Unavailable, "DRAINING");
  };
  const stopping = await fake((router) =>
    router.service(TaskService, { enqueue: refuse, submitStream: refuse }),
  );
  const well = await balancer();
  worker(well.grpc, { echo });
  const name = await nameFor(stopping.url, well.grpc);
  name.listed = ["127.0.0.1", "127.0.0.2"];
  expect((await client(name.url).submit("echo", "a")).text()).toBe("a");
  const id = await client(name.url).enqueue("echo", "b");
  expect((await client(well.grpc).wait(id)).text()).toBe("b");
});
