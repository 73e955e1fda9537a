// The table that the fakes of all SDKs share with the balancer.

import { readFileSync } from "node:fs";
import { Retry, Snooze, Worker, type Client } from "@reparto/sdk/node";
import { FakeClient } from "@reparto/sdk/testing";
import { expect, test } from "vitest";
import { balancer, client, logger } from "./setup.js";

interface Case {
  name: string;
  call: "submit" | "run" | "enqueue" | "join";
  function: string;
  payload?: number;
  payload_bytes?: number;
  items?: number;
  options?: Record<string, number>;
  outcome: string;
}

const cases: Case[] = JSON.parse(readFileSync("../fake-cases.json", "utf8")).cases;

function optionOf([name, value]: [string, number]) {
  const camel = name.replace(/(_in)?_ms$/, "").replace(/_(.)/g, (_, letter) => letter.toUpperCase());
  return [
    camel.replace("expireAt", "expiresAt"),
    name.endsWith("_in_ms") ? new Date(Date.now() + value) : value,
  ];
}

async function perform(c: Client, { call, function: fn, payload, payload_bytes, items, options = {} }: Case) {
  const input = payload_bytes ? new Uint8Array(payload_bytes) : `${payload ?? ""}`;
  if (call === "join") await c.wait(await c.mapJoin(fn, Array(items).fill(input), "size"));
  else await c[call as "enqueue"](fn, input, Object.fromEntries(Object.entries(options).map(optionOf)));
}

test.each(["a balancer", "the fake"])("%s gives each case its outcome", async (kind) => {
  const url = kind === "a balancer" ? (await balancer()).grpc : undefined;
  await using w = new Worker({ balancer: url ?? "127.0.0.1:2", logger })
    .task("size", () => {})
    .task("make", (task) => "x".repeat(Number(task.text())))
    .task("fallback", async (task, { step }) => {
      const first = step("first", () => (task.attempt > 1 ? true : Promise.reject(new Error("down"))));
      if (await first.catch(() => false)) throw new Error("the first step has run beside its fallback");
      await step("second", () => {});
      if (task.attempt === 1) throw new Snooze(1);
    })
    .task("retry", (task) =>
      task.attempt > 1 ? "" : Promise.reject(new Retry("", { after: Number(task.text()) })),
    )
    .task("snooze", (task) => (task.attempt > 1 ? "" : Promise.reject(new Snooze(Number(task.text())))));
  if (url) void w.run();
  const c = url ? client(url) : new FakeClient().serve(w);
  const outcomes = cases.map((each) =>
    perform(c, each).then(
      () => "ok",
      (error) => error.reason ?? error.message,
    ),
  );
  const named = (values: string[]) => values.map((value, i) => `${cases[i]!.name}: ${value}`);
  expect(named(await Promise.all(outcomes))).toEqual(named(cases.map(({ outcome }) => outcome)));
});
