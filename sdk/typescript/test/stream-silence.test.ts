// Open no connection in this file. One that is still closing would set a timer, which the test counts.

import { expect, onTestFinished, test, vi } from "vitest";
import { abortable } from "../src/abort.js";
import type { Caller } from "../src/client/caller.js";
import { responsesOf } from "../src/client/streams.js";
import { Patience } from "../src/liveness.js";

test("a slow loop is no silence, but 45 s without a response are", async () => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  async function* twoResponses({ signal }: { signal: AbortSignal }) {
    yield* [1, 2];
    await abortable(new Promise(() => {}), signal);
  }
  const release = { require: () => Promise.resolve() };
  const caller = { closed: new AbortController().signal, release } as Caller;
  const responses = responsesOf(caller, new Patience(async () => true), twoResponses)[Symbol.asyncIterator]();
  await responses.next();
  await vi.advanceTimersByTimeAsync(100_000);
  expect((await responses.next()).value).toBe(2);
  const failed = vi.fn();
  responses.next().catch(failed);
  await vi.advanceTimersByTimeAsync(44_999);
  expect(failed).not.toHaveBeenCalled();
  await vi.advanceTimersByTimeAsync(1);
  expect(failed).toHaveBeenCalledWith(new Error("no answer within 45000 ms"));
  expect(vi.getTimerCount()).toBe(0);
});
