// A worker that runs the random workflows that plan_programs_test.go generates. Arguments: ADDRESS TOKEN
//
// The worker reports each action of a handler, such as a payment, to the Go test. It writes a line of JSON to standard
// output, and reads the test's answer from standard input. The write and the read are synchronous, so that a report
// can't change the order in which a handler starts its steps and child tasks.

import { readSync, writeSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { ChildFailed, Worker } from "../../../sdk/typescript/dist/node.js";

function report(kind, path, key = "") {
  writeSync(1, `${JSON.stringify({ kind, path, key })}\n`);
  const chunk = Buffer.alloc(4096);
  let line = "";
  while (!line.endsWith("\n")) {
    const size = readSync(0, chunk);
    if (size === 0) process.exit(1);
    line += chunk.toString("ascii", 0, size);
  }
  return JSON.parse(line);
}

const hasFailed = (error) => error instanceof RangeError || error instanceof ChildFailed;

async function outcome(x, call) {
  try {
    await call;
  } catch (error) {
    if (hasFailed(error)) report("error", x.path);
    throw error;
  }
  report("value", x.path);
}

const kinds = {
  pay(ctx, x) {
    const callBank = async ({ stepKey }) => {
      await runAll(ctx, x.first ?? []);
      if (x.millis) await sleep(x.millis);
      if (!report("pay", x.path, stepKey()).paid) throw new RangeError(`${x.name}: the bank does not answer`);
    };
    return outcome(x, ctx.step(x.name, callBank, { attempts: x.attempts, backoff: 1010 }));
  },
  child: (ctx, x) => outcome(x, ctx.call(x.name, x.function, `run ${x.path}`, { maxAttempts: 1 })),
  async fallback(ctx, x) {
    try {
      await runAll(ctx, x.first);
    } catch (error) {
      if (!hasFailed(error)) throw error;
      report("handled", x.first[0].path);
      await runAll(ctx, x.then);
    }
  },
  async batch(ctx, x) {
    const payloads = x.first.map((each) => `run ${each.path}`);
    const started = await ctx.startAll(x.name, x.function, payloads, { maxAttempts: 1 });
    const failures = [];
    for (const [i, each] of x.first.entries()) {
      try {
        await outcome(each, started[i].result());
      } catch (error) {
        if (!hasFailed(error)) throw error;
        failures.push({ path: each.path, error });
      }
    }
    if (x.then) {
      for (const { path } of failures) report("handled", path);
      await runAll(ctx, x.then);
    }
    if (failures.length > 0) throw failures[0].error;
  },
  async parallel(ctx, x) {
    const branches = await Promise.allSettled([runAll(ctx, x.first), runAll(ctx, x.then)]);
    for (const branch of branches) if (branch.status === "rejected") throw branch.reason;
  },
  undo: (ctx, x) => ctx.onAbort(x.name, x.function, `undo ${x.path}`),
  status: (ctx, x) => ctx.checkpoint(x.name, 1),
};

async function runAll(ctx, program) {
  for (const x of program) await kinds[x.kind](ctx, x);
}

async function handle(task, ctx) {
  const [, kind, path = ""] = /^(run|undo) (.*)/.exec(task.text()) ?? [];
  if (kind === "undo") {
    report("undo", path);
    return;
  }
  await runAll(ctx, report("begin", path, task.id).program);
  report("finish", path);
}

const [balancer, token] = process.argv.slice(2);
const logger = { info() {}, warn: console.error };
await new Worker({ balancer, token, logger }).task("ask", handle).task("internal", handle).run();
