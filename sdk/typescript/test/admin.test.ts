import { Admin, defineFunction } from "@reparto/sdk/node";
import { FakeClient } from "@reparto/sdk/testing";
import { expect, onTestFinished, test } from "vitest";
import { AdminService } from "../src/gen/reparto/v1/admin_pb.js";
import { RELEASE } from "../src/release.js";
import { fake } from "./fake.js";
import { authFile, balancer, client, gate, logger, proxy, worker } from "./setup.js";

test.each(["grpc", "http"] as const)("counts and workers follow a task over %s", async (port) => {
  const started = await balancer();
  const c = client(started[port], port);
  const admin = new Admin(c);
  const mail = defineFunction("mail");
  expect(await admin.function(mail)).toMatchObject({ name: "mail", queued: 0, oldestAge: 0 });
  expect([await admin.pause(mail), await admin.pause("mail")]).toEqual([false, true]);
  const id = await c.enqueue("mail", "now");
  for (const payload of ["a", "b"]) await c.enqueue("mail", payload, { delay: "1h" });
  const held = gate();
  worker(started.grpc, { mail: held.handler }, { slots: 3, labels: { zone: "a" } });
  await expect.poll(() => admin.workers({ function: mail })).toHaveLength(1);
  expect(await admin.functions()).toMatchObject([
    { name: "mail", queued: 1, scheduled: 2, running: 0, paused: true, workers: 1, freeSlots: 3 },
  ]);
  await expect.poll(async () => (await admin.function(mail)).oldestAge).toBeGreaterThan(0);

  expect([await admin.resume(mail), await admin.resume(mail)]).toEqual([true, false]);
  await held.entered();
  expect(JSON.parse(JSON.stringify(await admin.workers()))).toMatchObject([
    {
      functions: ["mail"],
      freeSlots: 2,
      labels: { zone: "a" },
      running: [{ id, function: "mail", attempt: 1 }],
    },
  ]);
  expect(await admin.workers({ function: "other" })).toEqual([]);
  held.release();
  await c.wait(id);
  expect(await admin.function(mail)).toMatchObject({ queued: 0, submitted: 3, succeeded: 1, paused: false });
  await expect(admin.workers("mail" as never)).rejects.toThrow(TypeError);
});

test("the right to observe allows reading, but no pause", async () => {
  const { grpc } = await balancer(authFile({ monitor: { observe: true } }));
  const admin = new Admin(client(grpc, "grpc", { token: "monitor" }));
  expect(await admin.functions()).toEqual([]);
  await expect(admin.pause("mail")).rejects.toThrow("administer");
});

test("a signal ends the wait for a balancer that hangs", async () => {
  const hanging = await proxy((await balancer()).grpc);
  hanging.freeze();
  const read = new Admin(client(hanging.url)).function("mail", { signal: AbortSignal.timeout(20) });
  await expect(read).rejects.toMatchObject({ name: "TimeoutError" });
});

test.each([{ silentNodes: ["east"] }, { outdatedNodes: ["east"] }, { node: "east", cutOff: true }])(
  "a later page with %j needs partial",
  async (coverage) => {
    const { url } = await fake((router) =>
      router.service(AdminService, {
        getServerInfo: () => ({ features: [RELEASE] }),
        listFunctions: ({ pageToken }) =>
          pageToken
            ? { functions: [{ name: "b" }], coverage }
            : { functions: [{ name: "a" }], nextPageToken: "a" },
        listWorkers: ({ cluster }) => (cluster ? { coverage } : {}),
      }),
    );
    const admin = new Admin(client(url));
    await expect(admin.function("a")).rejects.toMatchObject({ reason: "STORE_UNAVAILABLE" });
    await expect(admin.workers()).rejects.toThrow("east");
    expect(await admin.functions({ partial: true })).toMatchObject([{ name: "a" }, { name: "b" }]);
  },
);

test("the fake refuses", async () => {
  const c = new FakeClient({ logger });
  onTestFinished(() => c.close());
  await expect(new Admin(c).functions()).rejects.toThrow("use startBalancer");
});

test("a worker whose handler keeps throwing beside a sound one is listed as failing", async () => {
  const started = await balancer();
  const c = client(started.grpc, "grpc");
  worker(started.grpc, { ocr: () => Promise.reject(new Error("no data file")) }, { id: "broken" });
  worker(started.grpc, { ocr: () => "text" }, { id: "sound" });
  await expect.poll(() => new Admin(c).workers(), { timeout: 60_000 }).toHaveLength(2);
  for (let i = 0; i < 10; i++) await Promise.allSettled([c.submit("ocr", "page")]);
  expect(await new Admin(c).workers()).toMatchObject([
    { tasksFailed: 5, failingFunctions: ["ocr"] },
    { tasksFailed: 0, failingFunctions: [], heldSlots: 0, paused: false },
  ]);
});
