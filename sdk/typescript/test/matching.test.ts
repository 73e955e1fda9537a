// Children whose digests the balancer reports only in its answer: it had stored them, but not their parent.

import { create } from "@bufbuild/protobuf";
import { expect, test } from "vitest";
import { SavedSchema } from "../src/gen/reparto/v1/worker_pb.js";
import { callsOf } from "../src/worker/steps/calls.js";
import type { SaveRequest } from "../src/worker/steps/host.js";
import { digestOf } from "../src/worker/steps/matching.js";
import { Run } from "../src/worker/steps/run.js";
import { ErrorClasses } from "../src/worker/steps/saved-error.js";
import { logger } from "./setup.js";

/** Returns the payloads of the children that the items get, if those of `stored` exist. */
async function startAll(stored: string[], items: string[]): Promise<string> {
  const payloads = new Map(stored.map((payload, i) => [`list/${i}`, payload]));
  const save = async ({ children = [] }: SaveRequest) => {
    for (const { name, task } of children) if (!payloads.has(name)) payloads.set(name, String(task!.payload));
    const digests = children.map(({ name }) => digestOf("f", Buffer.from(payloads.get(name)!)));
    return create(SavedSchema, { children: children.map(({ name }) => ({ taskId: name })), digests });
  };
  const assigned = {
    function: "main",
    steps: [],
    inputs: [],
    signals: [],
    journal: [],
    attemptRemainingMs: 0n,
    keySeed: new Uint8Array(),
  };
  const { signal } = new AbortController();
  const run = new Run({ assigned, signal, save, logger, errors: new ErrorClasses(), keepFailures: true });
  const children = await callsOf(run).startAll("list", "f", items);
  return children.map(({ name }) => payloads.get(name)).join("");
}

test("items are matched again if each can still have its own child", async () => {
  expect(await startAll([..."ab"], [..."bac"])).toBe("bac");
  expect(await startAll([..."ab"], [..."xy"])).toBe("ab");
});

test("an item that has got two children fails the call", async () => {
  await expect(startAll(["a"], [..."ba"])).rejects.toMatchObject({ reason: "CHILDREN_REORDERED" });
});
