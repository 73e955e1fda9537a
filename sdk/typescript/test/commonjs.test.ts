// Programs that load the package by `require`.

import { mkdirSync, symlinkSync, writeFileSync, cpSync } from "node:fs";
import { resolve } from "node:path";
import { expect, test } from "vitest";
import { balancer, client, directory, node } from "./setup.js";

/** Returns a project without any configuration that has the package and this file. */
function project(name: string, code: string): string {
  const root = directory();
  const installed = `${root}/node_modules/@reparto/sdk`;
  mkdirSync(installed, { recursive: true });
  for (const file of ["package.json", "dist"]) cpSync(file, `${installed}/${file}`, { recursive: true });
  symlinkSync(resolve("node_modules"), `${installed}/node_modules`);
  writeFileSync(`${root}/package.json`, "{}");
  writeFileSync(`${root}/${name}`, code);
  return root;
}

test("each entry point works in Jest without any configuration", async () => {
  const root = project(
    "sdk.test.js",
    `const http = require("@reparto/sdk");
    const { createClient, defineFunction, Fail, TaskFailed, Worker } = require("@reparto/sdk/node");
    const { openTelemetry } = require("@reparto/sdk/otel");
    const { call, FakeClient, startBalancer } = require("@reparto/sdk/testing");
    jest.setTimeout(100_000);
    const sum = defineFunction("sum");
    const add = (task) => ({ total: task.json().reduce((a, b) => a + b) });
    const refuse = () => Promise.reject(new Fail("NO_STOCK", "sold out"));

    async function check(client) {
      expect((await client.submit(sum, [1, 2])).json()).toEqual({ total: 3 });
      expect((await client.run("echo", Buffer.from("hi"))).text()).toBe("hi");
      const error = await client.run("refuse", "").catch((error) => error);
      expect(error).toBeInstanceOf(TaskFailed);
      expect(error.reason).toBe("NO_STOCK");
      client.close();
    }
    const equip = (target) => target.task(sum, add).task("echo", (task) => task.bytes()).task("refuse", refuse);

    test("call", async () => expect(await call(add, "[1, 2]")).toEqual({ total: 3 }));
    test("fake", () => check(equip(new FakeClient())));
    test("balancer", async () => {
      const balancer = await startBalancer();
      const worker = equip(new Worker({ balancer: balancer.grpc, tracing: openTelemetry(), stallTimeout: "1m" }));
      try {
        worker.run();
        await check(createClient({ balancer: balancer.grpc }));
        await check(http.createClient({ baseUrl: balancer.http }));
      } finally {
        await worker.stop();
        await balancer.stop();
      }
      // Node's own errors are no instances of Jest's Error.
      for (const late of [
        createClient({ balancer: balancer.grpc, connectTimeout: 200 }),
        http.createClient({ baseUrl: balancer.http, connectTimeout: 200 }),
      ]) {
        await expect(late.submit("echo", "")).rejects.toMatchObject({ reason: "NO_CONNECTION" });
        late.close();
      }
    });`,
  );
  const jest = node(
    "node_modules/jest/bin/jest.js",
    `--config=${root}/package.json`,
    `--cacheDirectory=${root}/.cache`,
    "--no-colors",
  );
  expect(await jest.ended, jest.output()).toBe(0);
  expect(jest.output()).toContain("3 passed");
});

test.each([
  ["after the imports", "", "jest.useFakeTimers();"],
  ["before the imports", "jest.useFakeTimers();", ""],
  ["in their legacy form", "", "jest.useFakeTimers({ legacyFakeTimers: true });"],
])("the fake runs jobs and workflows with Jest's fake timers %s", async (_, early, late) => {
  const root = project(
    "timers.test.js",
    `${early}
    const { defineJob } = require("@reparto/sdk/node");
    const { FakeClient } = require("@reparto/sdk/testing");
    ${late}
    jest.setTimeout(30_000);
    const job = defineJob("job");
    const failsOnce = () => jest.fn().mockRejectedValueOnce(new Error("busy"));

    test("more waits than a client has calls", async () => {
      const handler = failsOnce();
      const fake = new FakeClient().task(job, handler);
      const ids = await fake.enqueueAll(Array(100).fill(job));
      await Promise.all(ids.map((id) => fake.wait(id)));
      expect(handler).toHaveBeenCalledTimes(101);
    });
    test.each([false, true])("a workflow, with checkReplay %s", async (checkReplay) => {
      const charge = failsOnce();
      const fake = new FakeClient({ checkReplay }).task(job, () => {}).task("order", async (_, context) => {
        await context.step("charge", charge, { attempts: 2, backoff: 10 });
        await context.step("gift", failsOnce()).catch(() => {});
        await context.call("pack", job, 1);
        await context.sleep("rest", "1d");
        return (await context.receive("rating", "rating")).text();
      });
      const id = await fake.enqueue("order", "");
      await fake.advance("25h");
      await fake.send(id, "rating", "good");
      expect((await fake.wait(id)).text()).toBe("good");
    });
    test("an error of Node is retried", async () => {
      const handler = ({ attempt }) => (attempt === 1 ? require("node:fs").readFileSync("missing") : "");
      expect((await new FakeClient().task("read", handler, { retryOn: Error }).run("read", "")).attempt).toBe(2);
    });`,
  );
  const flags = [`--config=${root}/package.json`, `--cacheDirectory=${root}/.cache`];
  const jest = node("node_modules/jest/bin/jest.js", ...flags);
  expect(await jest.ended, jest.output()).toBe(0);
});

test("a CommonJS worker runs in processes, and shares its classes with import", async () => {
  const { grpc } = await balancer();
  const root = project(
    "worker.js",
    `const { Worker } = require("@reparto/sdk/node");
    new Worker({ balancer: "${grpc}", slots: 1, processes: { module: __filename } })
      .task("shared", async () => String(Worker === (await import("@reparto/sdk/node")).Worker))
      .run();`,
  );
  node(`${root}/worker.js`);
  expect((await client(grpc).submit("shared", "")).json()).toBe(true);
});

test("a CommonJS program has the types of each entry point, and they are those of import", async () => {
  const root = project(
    "program.cts",
    `import { Limits } from "@reparto/sdk";
    import { createClient } from "@reparto/sdk/node";
    import { openTelemetry } from "@reparto/sdk/otel";
    import { FakeClient } from "@reparto/sdk/testing";
    export const client = createClient({ tracing: openTelemetry() });
    new Limits(new FakeClient());
    // @ts-expect-error
    client.enqueue("f", 1);`,
  );
  writeFileSync(
    `${root}/module.mts`,
    'import type { Client } from "@reparto/sdk"; import { client } from "./program.cjs"; client satisfies Client;',
  );
  const compilerOptions = {
    module: "node16",
    target: "esnext",
    strict: true,
    noEmit: true,
    types: ["node"],
    typeRoots: [resolve("node_modules/@types")],
  };
  writeFileSync(`${root}/tsconfig.json`, JSON.stringify({ compilerOptions }));
  const tsc = node("node_modules/typescript/bin/tsc", "-p", root);
  expect(await tsc.ended, tsc.output()).toBe(0);
});
