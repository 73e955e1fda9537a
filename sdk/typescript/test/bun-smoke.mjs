// Runs a worker and both clients with a real balancer. .ci/versions starts it with Bun and with Deno.

import assert from "node:assert/strict";
import { createClient as createHttpClient } from "@reparto/sdk";
import { createClient, defineFunction, Fail, Worker } from "@reparto/sdk/node";
import { FakeClient, startBalancer } from "@reparto/sdk/testing";

const sum = defineFunction("sum");
const LARGE = 2 << 20;

/** @type {(value?: unknown) => void} */
let onCancelled = () => {};
/** @type {(value?: unknown) => void} */
let onBegun = () => {};

const balancer = await startBalancer();
const worker = new Worker({ balancer: balancer.grpc })
  .task(sum, (task) => /** @type {number[]} */ (task.json()).reduce((a, b) => a + b))
  .task("echo", (task) => task.bytes())
  .task("refuse", () => Promise.reject(new Fail("SOLD_OUT", "none left")))
  .task("parent", async (_, { step, call, emit }) => {
    await emit("begun");
    return (await call("child", sum, await step("numbers", () => [1, 2]))).text();
  })
  .task("hang", (_, { signal }) => {
    onBegun();
    return new Promise((resolve) => signal.addEventListener("abort", () => resolve(onCancelled())));
  });

/** @param {import("@reparto/sdk").Client} client */
async function check(client) {
  const sums = await Promise.all(Array.from({ length: 100 }, (_, n) => client.submit(sum, [n, 1])));
  assert.equal(sums[99].json(), 100);
  assert.equal((await client.run("echo", new Uint8Array(LARGE))).size, LARGE);
  await assert.rejects(client.run("refuse", ""), { reason: "SOLD_OUT" });

  const parent = await client.enqueue("parent", "");
  const output = [];
  for await (const item of client.output(parent)) output.push(item.text());
  assert.equal(output[0], "begun");
  assert.equal((await client.wait(parent)).text(), "3");

  const begun = new Promise((resolve) => (onBegun = resolve));
  const cancelled = new Promise((resolve) => (onCancelled = resolve));
  const hanging = await client.enqueue("hang", "");
  await begun;
  await client.cancel(hanging);
  await cancelled;
  client.close();
}

try {
  const running = worker.run();
  await check(createClient({ balancer: balancer.grpc }));
  await check(createHttpClient({ baseUrl: balancer.http }));
  await worker.stop();
  await running;
  await check(new FakeClient().serve(worker));
} finally {
  await balancer.stop();
}
console.log("ok");
