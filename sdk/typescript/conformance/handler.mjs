// The exam's action `handler`, which builds an ordinary handler from a list of calls.

import { Fail, Retry, Snooze } from "@reparto/sdk/node";

class ExamBusy extends Error {}

class ExamDeclined extends Error {
  response = new Response("", { status: 402 });
}

export const errors = [ExamBusy, ExamDeclined];

/** The options of the functions that have some. */
export const policies = { "exam.retry-busy": { retryOn: ExamBusy }, "exam.retry-all": { retryOn: Error } };

const isExpected = (error) => error instanceof ExamBusy || error instanceof ExamDeclined;

const endings = {
  first: (caught) => caught[0],
  last: (caught) => caught.at(-1),
  wrap: (caught) => new Error("failed", { cause: caught.at(-1) }),
  quote: (caught) => new Error(`failed: ${caught.at(-1).message}`),
  group: (caught) => new AggregateError(caught, "failed"),
  retry: (_, message) => new Retry(message),
  fail: (_, message) => new Fail("GAVE_UP", message),
  snooze: () => new Snooze("1s"),
  busy: (_, message) => new ExamBusy(message),
  bug: (_, message) => new Error(message),
};

const kinds = {
  async step({ name, attempts, backoff_ms: backoff, decision, key, error, message }, pass) {
    function action() {
      pass.onStep(name);
      if (error) throw error === "busy" ? new ExamBusy(message) : new ExamDeclined(message);
      return key ? pass.context.stepKey() : "";
    }
    const options = attempts || decision !== undefined ? { attempts, backoff, decision } : undefined;
    const value = await pass.context.step(name, action, options);
    if (key) pass.keys.push(value);
  },
  async try(order, pass) {
    try {
      await makeCalls(order.calls, pass);
    } catch (error) {
      if (!isExpected(error) || (order.status && error.response?.status !== order.status)) throw error;
      if (order.collect) pass.caught.push(error);
      return makeCalls(order.else, pass);
    }
    return makeCalls(order.then, pass);
  },
  async all({ calls }, pass) {
    const results = await Promise.allSettled(calls.map((call) => makeCalls([call], pass)));
    for (const { reason } of results.filter(({ status }) => status === "rejected")) {
      if (!isExpected(reason)) throw reason;
      pass.caught.push(reason);
    }
  },
  raise({ value, message }, { caught }) {
    if (caught.length > 0) throw endings[value](caught, message);
  },
  sleep: ({ name, after_ms = 0 }, { context }) => context.sleep(name, after_ms),
  checkpoint: ({ name, value = "" }, { context }) => context.checkpoint(name, value),
  progress: ({ n = 0 }, { context }) => context.progress(n),
  count: async ({ name }, { context }) => context.checkpoint(name, ((await context.saved(name)) ?? 0) + 1),
};

async function makeCalls(calls, pass) {
  for (const call of calls ?? []) await kinds[call.do](call, pass);
}

/** Returns the keys that its steps have asked for. `onStep` gets the name of each step whose function runs. */
export async function runHandler(calls, context, onStep) {
  const pass = { context, onStep, caught: [], keys: [] };
  await makeCalls(calls, pass);
  return pass.keys.join();
}
