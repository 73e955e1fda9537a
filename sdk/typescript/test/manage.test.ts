// What the fake client does not share with the real one. See clients.test.ts for the rest.

import { execFileSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { Code } from "@connectrpc/connect";
import { createClient, Worker, type NotAllEnqueued } from "@reparto/sdk/node";
import { build } from "esbuild";
import { describe, expect, onTestFinished, test, vi } from "vitest";
import { TaskService } from "../src/gen/reparto/v1/task_pb.js";
import { fake } from "./fake.js";
import { all, authFile, balancer, client, directory, echo, gate, logger, proxy, worker } from "./setup.js";

describe.each(["grpc", "http"] as const)("by %s", (port) => {
  test("watchAll misses no outcome over a cut, and continues from a position", async () => {
    const b = await balancer();
    const network = await proxy(b[port]);
    const [c, direct] = [client(network.url, port), client(b.grpc)];
    await direct.enqueue("f", "", { id: "a" });
    let position = "";
    for await (const change of c.watchAll({ after: "1" })) {
      position = change.position;
      if (change.state === "cancelled") break;
      network.cut();
      await direct.cancel("a");
    }
    await direct.cancel(await direct.enqueue("f", "", { id: "b" }));
    for await (const { id } of c.watchAll({ after: position })) if (id === "b") break;
    await expect(all(c.watchAll({ after: "1:2" }))).rejects.toThrow("invalid after");
  });

  test("get fetches a payload from the blob store, and explain names the worker", async () => {
    const b = await balancer(`--blobs=file:${directory()}`);
    const g = gate();
    worker(b.grpc, { gate: g.handler }, { id: "w", slots: 2 });
    const c = client(b[port], port);
    const id = await c.enqueue("gate", new Blob([new Uint8Array(4e6)]));
    await g.entered();
    expect((await c.get(id, { payload: true })).payload!.bytes()).toHaveLength(4e6);
    expect(await c.explain(id)).toMatchObject({
      slots: 2,
      freeSlots: 1,
      running: { workerId: "w", attempt: 1 },
    });
    expect(await all(c.list({ workerId: "w" }))).toHaveLength(1);
    g.release();
  });
});

test("bulk calls and failure reasons go through all pages", async () => {
  const next = (token: string) => (token ? "" : "more");
  const { url } = await fake((router) =>
    router.service(TaskService, {
      retryTasks: ({ pageToken }) => ({
        matched: 3n,
        changed: 2n,
        ordered: 1n,
        nextPageToken: next(pageToken),
      }),
      listFailureReasons: ({ pageToken }) => ({
        reasons: [
          { function: "f", reason: pageToken ? "B" : "A", tasks: pageToken ? 1n : 3n, lastTime: {} },
          {
            function: "f",
            reason: "C",
            tasks: 2n,
            lastTaskId: pageToken,
            lastTime: { seconds: pageToken ? 9n : 1n },
          },
        ],
        otherTasks: 1n,
        nextPageToken: next(pageToken),
      }),
    }),
  );
  const c = client(url);
  expect(await c.retryTasks({ function: "f" })).toEqual({ matched: 6, changed: 4, ordered: 2 });
  expect(await c.failureReasons()).toMatchObject({
    groups: [{ reason: "C", tasks: 4, last: { id: "more" } }, { reason: "A" }, { reason: "B" }],
    otherTasks: 2,
  });
});

test("enqueueAll repeats only what was not stored, and names each task that found no balancer", async () => {
  const requests: string[][] = [];
  const draining = { code: Code.Unavailable, reason: "DRAINING" };
  const { url } = await fake((router) =>
    router.rpc(TaskService.method.enqueue, ({ tasks }) => {
      const first = requests.push(tasks.map(({ taskId }) => taskId)) === 1;
      return {
        results: tasks.map(({ taskId }) => ({
          taskId,
          error: first && taskId === "b" ? draining : undefined,
        })),
      };
    }),
  );
  await client(url).enqueueAll(["a", "b"].map((id) => ({ function: "f", id })));
  expect(requests).toEqual([["a", "b"], ["b"]]);

  const stopped = await balancer();
  await stopped.stop();
  const lost = client(stopped.grpc, "grpc", { connectTimeout: 50 });
  const { ids, errors }: NotAllEnqueued = await lost
    .enqueueAll(Array(1001).fill("f"))
    .catch((error) => error);
  expect(errors.map((error) => [error?.taskId, error?.reason])).toEqual(
    ids.map((id) => [id, "NO_CONNECTION"]),
  );
  expect(ids).toHaveLength(1001);
});

test("without an address, the variables of the command line name the balancer, the token and TLS", async () => {
  onTestFinished(() => void vi.unstubAllEnvs());
  const [cert, key, tokenFile] = ["cert.pem", "key.pem", "token"].map((name) => `${directory()}/${name}`);
  const request = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=tasks.test";
  const more = ["-addext", "subjectAltName=DNS:tasks.test", "-out", cert!, "-keyout", key!];
  execFileSync("openssl", [...request.split(" "), ...more], { stdio: "ignore" });
  const b = await balancer(
    authFile({ shop: { submit: ["*"], work: ["*"] } }),
    `--tls-cert=${cert}`,
    `--tls-key=${key}`,
  );
  const address = new URL(b.grpc).host;
  const variables = { BALANCER: address, TOKEN: "shop", TLS_CA: cert, TLS_SERVER_NAME: "tasks.test" };
  for (const [name, value] of Object.entries(variables)) vi.stubEnv(`REPARTO_${name}`, value);

  const w = new Worker({ logger }).task("echo", echo);
  void w.run();
  onTestFinished(() => w.stop());
  const run = (options = {}) => {
    const c = createClient({ logger, ...options });
    return c.run("echo", "hi").finally(() => c.close());
  };
  expect((await run()).text()).toBe("hi");
  await expect(run({ token: "other" })).rejects.toMatchObject({ reason: "BAD_TOKEN" });
  const tls = { rejectUnauthorized: false };
  await expect(run({ balancer: address, tls })).rejects.toMatchObject({ reason: "NO_CREDENTIALS" });
  writeFileSync(tokenFile!, "other");
  vi.stubEnv("REPARTO_TOKEN_FILE", tokenFile);
  await expect(run()).rejects.toMatchObject({ reason: "BAD_TOKEN" });

  for (const [name, value] of Object.entries({
    BALANCER: "unix:/run/reparto.sock",
    INSECURE: "maybe",
    TLS_KEY: key,
    TLS_CA: `${cert}.none`,
  })) {
    vi.stubEnv(`REPARTO_${name}`, value);
    expect(() => createClient()).toThrow(`REPARTO_${name}`);
    vi.stubEnv(`REPARTO_${name}`, "");
  }
});

test("a page that uses no schedules does not load their code", async () => {
  const bundle = async (names: string) => {
    const stdin = { contents: `export { ${names} } from "./dist/index.js"`, resolveDir: "." };
    return (await build({ stdin, bundle: true, minify: true, format: "esm", write: false })).outputFiles[0]!
      .text;
  };
  expect(await bundle("createClient, Schedules")).toContain("pauseAfterFailures");
  expect(await bundle("createClient")).not.toContain("pauseAfterFailures");
});
