import dns from "node:dns";
import { Worker } from "@reparto/sdk/node";
import { Code } from "@connectrpc/connect";
import { expect, onTestFinished, test, vi } from "vitest";
import { TaskService } from "../src/gen/reparto/v1/task_pb.js";
import { fake, refusal } from "./fake.js";
import { balancer, client, echo, logger, proxy, worker } from "./setup.js";

/** Makes balancers.test a name whose addresses 127.0.0.1 and 127.0.0.2 lead to two targets. */
async function nameFor(first: string, second: string) {
  const front = await proxy(first);
  const { port } = new URL(front.url);
  await proxy(second, Number(port), "127.0.0.2");
  const name = { url: `balancers.test:${port}`, front, listed: [] as string[] };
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
