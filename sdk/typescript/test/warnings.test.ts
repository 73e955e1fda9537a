// Tests that the SDK logs a warning when a job would otherwise fail or be dropped unnoticed.

import { readdirSync, readFileSync } from "node:fs";
import { defineJob, Fail, outboxChain, outboxRow, type Client, type TaskHandler } from "@reparto/sdk/node";
import { FakeClient } from "@reparto/sdk/testing";
import { type } from "arktype";
import { describe, expect, onTestFinished, test, vi } from "vitest";
import { z } from "zod";
import { z as z3 } from "zod/v3";
import { Reason } from "../src/gen/reparto/v1/reason_pb.js";
import { warnSparingly } from "../src/log-limit.js";
import type { Logger } from "../src/log.js";
import { REMEDIES } from "../src/worker/failure-log.js";
import { balancer, client, echo, worker } from "./setup.js";

type Kind = "grpc" | "http" | "fake";

function recording(): { lines: string[]; logger: Logger } {
  const lines: string[] = [];
  return { lines, logger: { info() {}, warn: (line) => void lines.push(line) } };
}

async function open(
  kind: Kind,
  handlers: Record<string, TaskHandler> = { echo },
): Promise<{ c: Client; lines: string[] }> {
  const { lines, logger } = recording();
  if (kind === "fake") {
    const c = new FakeClient({ logger });
    for (const [name, handler] of Object.entries(handlers)) c.task(name, handler);
    onTestFinished(() => c.close());
    return { c, lines };
  }
  const started = await balancer();
  await worker(started.grpc, handlers, { logger }).ready;
  return { c: client(started[kind], kind, { logger }), lines };
}

describe("the worker's log", () => {
  const large = "secret".repeat(600_000);
  const aborted = (signal: AbortSignal): Promise<void> =>
    new Promise((_, reject) => signal.addEventListener("abort", () => reject(signal.reason as Error)));
  const decline: TaskHandler = () => Promise.reject(new Fail("INVALID_PAYLOAD", "secret"));
  const causes: Record<string, TaskHandler> = {
    DEPENDENCY_FAILED: async (_, { call }) => void (await call("child", "decline", "")),
    INVALID_PAYLOAD: (task) => void task.json(),
    INVALID_STEP: (_, { step }) => step("secret\n", () => ""),
    NOTES_TOO_LARGE: (_, { step }) => step("large", () => large),
    PAYLOAD_TOO_LARGE: async (_, { call }) => void (await call("child", "decline", large)),
    RESULT_TOO_LARGE: () => large,
    STEP_NAME_REUSED: (_, { step, sleep }) => step("name", () => 1).then(() => sleep("name", 1)),
    STEP_TIMEOUT: (_, { step }) => step("slow", ({ signal }) => aborted(signal), { timeout: 10 }),
    STEP_VALUE_INVALID: (_, { step }) =>
      step(
        "value",
        () => "secret",
        (text) => `${BigInt(String(text))}`,
      ),
    WAIT_TIMEOUT: async (_, { receive }) => void (await receive("wait", "never", { timeout: 10 })),
  };

  test("has a remedy for each reason of the contract that the worker names", () => {
    const files = readdirSync("src/worker", { recursive: true, encoding: "utf8" }).filter((name) =>
      name.endsWith(".ts"),
    );
    const source = files.map((name) => readFileSync(`src/worker/${name}`, "utf8")).join("");
    const named = Object.keys(Reason).filter((reason) => source.includes(`"${reason}"`));
    const cancellations = ["CANCELLED", "CLIENT_GONE", "DEADLINE", "NO_CONNECTION", "SUPERSEDED"];
    const endNoTask = ["JOURNAL_FULL", "OPTIONS", "SESSION_REPLACED", "STALE_ASSIGNMENT", "TOKEN_EXPIRED"];
    const others = ["HANDLER_ERROR", "NOT_DURABLE", ...endNoTask];
    expect(named.sort()).toEqual([...REMEDIES.keys(), ...cancellations, ...others].sort());
  });

  test.each<Kind>(["grpc", "fake"])("has one line for each failure of the SDK: %s", async (kind) => {
    const { c, lines } = await open(kind, { ...causes, decline });
    for (const reason of Object.keys(causes)) {
      const id = await c.enqueue(reason, "secret");
      if (c instanceof FakeClient) await c.advance("1s");
      await expect(c.wait(id)).rejects.toMatchObject({ reason });
      const line = RegExp(
        `^${reason} has failed for task ${id}.* ${reason}.*; see "reparto get ${id}"$`,
        "s",
      );
      expect(lines.join()).not.toContain("secret");
      expect(lines.splice(0)).toEqual([expect.stringMatching(line)]);
    }
  });

  const Team = z.object({ users: z.record(z.string(), z.object({ age: z.number() }).array()).optional() });
  const Team3 = z3.object({ users: z3.record(z3.object({ age: z3.number() }).array()).optional() });
  const TeamOfArkType = type({ "users?": { "[string]": type({ age: "number" }).array() } });
  test.each([
    ["Zod", Team.transform((team) => team), { age: "x" }, "users.*.*.age"],
    ["Zod 3", Team3, { age: "x" }, "users.*.*.age"],
    ["ArkType", TeamOfArkType, { age: "x" }, "users.*.*.age"],
    ["a function", (value: unknown) => Team.parse(value), { age: "x" }, "*.*.*.*"],
    ["a function that misses a field", (value: unknown) => Team.parse(value), {}, "*.*.*.age"],
  ])("masks the keys of a record: %s", async (_, input, user, place) => {
    const { lines, logger } = recording();
    const c = new FakeClient({ logger });
    onTestFinished(() => c.close());
    const job = defineJob<unknown>("team", { input });
    c.task(job, (task) => void task.json());
    await expect(c.run(job, { users: { "ada@example.com": [user] } })).rejects.toThrow("ada@example.com");
    expect(lines).toEqual([expect.stringContaining(`the schema rejects the field "${place}": `)]);
  });

  test("has few lines for many failures", async () => {
    const { c, lines } = await open("fake", causes);
    for (const name of [...Array<string>(30).fill("INVALID_PAYLOAD"), "INVALID_STEP"])
      await expect(c.run(name, "text")).rejects.toThrow();
    expect(lines.slice(3)).toEqual([
      expect.stringContaining("(10 like this"),
      expect.stringContaining("INVALID_STEP"),
    ]);
  });

  test.each<Kind>(["grpc", "fake"])("names each function that emits in a call, once: %s", async (kind) => {
    const emits: TaskHandler = (_, { emit }) => emit("a");
    const { c, lines } = await open(kind, { job: emits, first: emits, second: emits });
    await c.run("job", "");
    for (const name of ["first", "first", "second"]) await c.submit(name, "");
    expect(lines.map((line) => /^(\w+): .* run or enqueue/.exec(line)?.[1])).toEqual(["first", "second"]);
  });

  test("is limited for any number of kinds, and for a minute", () => {
    const now = vi.spyOn(performance, "now").mockReturnValue(0);
    onTestFinished(() => now.mockRestore());
    const { lines, logger } = recording();
    for (let kind = 0; kind < 10_000; kind++) warnSparingly(logger, `${kind}`, "early");
    now.mockReturnValue(60_000);
    warnSparingly(logger, "another", "later");
    expect(lines.slice(106)).toEqual(["later"]);
  });
});

describe.each<Kind>(["grpc", "http", "fake"])("a client warns: %s", (kind) => {
  test("of the ID of a task that has ended without success", async () => {
    const { c, lines } = await open(kind);
    const calls = {
      one: () => c.enqueue("one", "secret", { id: "one", delay: "1h" }),
      all: () => c.enqueueAll(["other", { function: "all", id: "all" }]),
      chain: () => c.chain(["other", "chain"], { id: "chain" }),
    };
    for (const [id, call] of Object.entries(calls)) {
      await call();
      await call();
      await c.cancel(id);
      await call();
      expect(lines.splice(0)).toEqual([
        `task ${id} of ${id} will not run, since the task with this ID was cancelled: ` +
          "use a new ID, delete that task first, or retry it",
      ]);
    }
    await expect(c.run("all", "", { id: "all" })).rejects.toMatchObject({ reason: "TASK_CANCELLED" });
    await c.run("echo", "", { id: "done" });
    await c.enqueue("echo", "", { id: "done" });
    expect(lines).toEqual([]);
    await Promise.all(Array.from({ length: 200 }, calls.one));
    expect(lines).toHaveLength(4);
  });

  test("of a delete that selects only unfinished tasks", async () => {
    const { c, lines } = await open(kind);
    await c.enqueue("mail", "", { id: "waits" });
    await c.cancel(await c.enqueue("mail", ""));
    expect(await c.deleteTasks({ function: "mail" })).toMatchObject({ changed: 1 });
    await c.deleteTasks({ function: "other" });
    await c.deleteTasks({ function: "mail", state: "failed" });
    await c.deleteTasks({ function: "mail" }, { dryRun: true });
    expect(lines).toEqual([]);
    await c.deleteTasks({ function: "mail", state: "queued" });
    await c.deleteTasks({ idPrefix: "wait" });
    expect(lines).toEqual([
      expect.stringContaining("only unfinished tasks of mail: stop them with cancelTasks"),
      expect.stringContaining("such as waits of mail"),
    ]);
  });
});

test("a pipe from a job without a result warns, also in the outbox", async () => {
  const { c, lines } = await open("fake");
  const warn = vi.spyOn(console, "warn").mockImplementation((line: string) => void lines.push(line));
  onTestFinished(() => warn.mockRestore());
  const fetch = defineJob<string>("fetch");
  for (const job of [fetch, defineJob<string, number>("count", { output: true })]) {
    const first = { function: job, input: "secret" };
    await c.chain([first, { function: defineJob("tidy"), input: null }]);
    await c.chain([first, "a"]);
    await c.enqueue("b", "", { after: { ids: [await c.enqueue(job, "secret")], pipe: true } });
    outboxChain([first, "c"]);
    outboxRow("d", "", { after: { ids: [outboxRow(job, "secret").id], pipe: true } });
  }
  const warned = lines.map(
    (line) => /of (\w+) will get an empty payload, since the job fetch .* harmless if /.exec(line)?.[1],
  );
  expect(warned).toEqual([..."abcd"]);
});
