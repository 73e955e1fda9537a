// The driver for the SDK exam; docs/internals/sdk-drivers.md describes its protocol.
// With --thread, every worker holds its stream on a thread.

import { execFile } from "node:child_process";
import { existsSync, readFileSync } from "node:fs";
import { createInterface } from "node:readline";
import {
  createClient,
  defineFunction,
  defineJob,
  Fail,
  json,
  outboxRow,
  Retry,
  Snooze,
  TaskFailed,
  TaskFateUnknown,
  WaitTimeout,
  Worker,
  Limits,
} from "@reparto/sdk/node";
import { errors, policies, runHandler } from "./handler.mjs";

const emit = (ev, fields) => process.stdout.write(json({ ev, ...fields }) + "\n");
const thread = process.argv.includes("--thread");
const releases = new Map();
const calls = new Map();
let worker, client;

function connection(op) {
  const [ca, cert, key] = [op.ca_file, op.cert_file, op.key_file].map((file) => file && readFileSync(file));
  return { balancer: op.balancer, tokenFile: op.token_file, tls: ca && { ca, cert, key } };
}

function released(task, value, signal) {
  return new Promise((resolve, reject) => {
    releases.set(task.id, () => resolve(value));
    signal?.throwIfAborted();
    signal?.addEventListener("abort", () => reject(signal.reason));
  });
}

class ExamError extends Error {}

function integer(value) {
  if (Number.isInteger(value)) return value;
  throw new TypeError("no integer");
}

const numbered = defineFunction("exam.child", { output: integer });

/** Each gets its order, and the state of the pass: the task, its context, its children and the counts of tries. */
const durableCalls = {
  step(order, pass) {
    const { name, value = "", reason, calls = [], n = 0, hang } = order;
    const { task, context, tries } = pass;
    async function action({ signal }) {
      emit("step", { task: task.id, text: name });
      await makeCalls(calls, pass);
      if (reason) throw new Fail(reason, "the step has failed");
      tries[name] = (tries[name] ?? 0) + 1;
      if (tries[name] <= n) throw new Error(`try ${tries[name]}`);
      return hang ? released(task, value, signal) : value;
    }
    return context.step(name, action, {
      attempts: order.attempts,
      backoff: order.backoff_ms,
      timeout: order.timeout_ms,
    });
  },
  emit: ({ value = "" }, { context }) => context.emit(value),
  checkpoint: ({ name, value = "" }, { context }) => context.checkpoint(name, value),
  saved: ({ name }, { context }) => context.saved(name),
  sleep: ({ name, after_ms = 0 }, { context }) => context.sleep(name, after_ms),
  async start({ name, value = "", omit_result: omitResult, manual, json }, { context, children }) {
    children[name] = await context.start(name, json ? numbered : "exam.child", value, { omitResult, manual });
    return children[name].id;
  },
  result: ({ name, timeout_ms: timeout }, { children }) =>
    children[name].result({ timeout }).then((result) => result.text()),
  call: ({ name, value = "", timeout_ms: timeout }, { context }) =>
    context.call(name, "exam.child", value, { timeout }).then((result) => result.text()),
  wait_any: async ({ name, timeout_ms: timeout }, { context, children }) =>
    (await context.waitAny(name, Object.values(children), { timeout })).id,
  async wait_all({ timeout_ms: timeout }, { context, children }) {
    const sorted = Object.keys(children)
      .sort()
      .map((name) => children[name]);
    return (await context.waitAll(sorted, { timeout })).map((result) => result.text()).join("+");
  },
  on_abort: ({ name, value }, { context }) => context.onAbort(name, "exam.child", value),
  receive: ({ name, signal, signals, timeout_ms: timeout }, { context }) =>
    context
      .receive(name, signals ?? signal, { timeout, schema: integer })
      .then((taken) => (signals ? `${taken.name}=${taken.json()}` : taken.json())),
  begin_again: ({ value = "" }, { context }) => context.beginAgain(value),
  // Chains of `then`, since the SDK does not see a race between async functions.
  race: ({ calls }, pass) =>
    Promise.race(
      calls.map((each) =>
        durableCalls[each.do](each, pass)
          .catch((error) => yieldOfError(each, error))
          .then((value) => `${each.name}:${value ?? "-"}`),
      ),
    ),
  close_inbox: async ({ name }, { context }) =>
    (await context.closeInbox(name)).map((each) => `${each.name}/${each.id}=${each.json()}`).join("+"),
};

function yieldOfError(order, error) {
  if (order.swallow) return "swallowed";
  if (order.catch && error instanceof WaitTimeout) return "timeout";
  if (order.catch && error.reason === "STEP_VALUE_INVALID") return "invalid";
  throw error;
}

async function makeCalls(calls, pass) {
  const yielded = [];
  for (const each of calls) {
    try {
      yielded.push((await durableCalls[each.do](each, pass)) ?? "-");
    } catch (error) {
      yielded.push(yieldOfError(each, error));
    }
  }
  return yielded.join();
}

const actions = {
  run: ({ calls }, task, context) => makeCalls(calls, { task, context, children: {}, tries: {} }),
  handler: ({ calls }, task, context) =>
    runHandler(calls, context, (text) => emit("step", { task: task.id, text })),
  unprintable() {
    const { proxy, revoke } = Proxy.revocable(new Error(), {});
    revoke();
    throw proxy;
  },
  typed: ({ message }) => Promise.reject(new ExamError(message)),
  snooze: ({ after_ms }) => Promise.reject(new Snooze(after_ms)),
  return: ({ value }) => value,
  big: ({ n }) => "x".repeat(n),
  echo_metadata: (_, task) => json(task.metadata),
  echo_inputs: (_, task) => task.inputs.map((i) => `${i.id}=${i.failure?.reason ?? i.text()}`).join(),
  fail: ({ reason, message }) => Promise.reject(new Fail(reason, message)),
  retry: ({ message, after_ms }) => Promise.reject(new Retry(message, { after: after_ms })),
  panic: ({ message }) => Promise.reject(new Error(message)),
  caused: ({ message, value }) => Promise.reject(new Error(message, { cause: new Error(value) })),
  echo_task: (_, task) => `${task.key}/${task.priority}`,
  async emit({ n = 0, size = 0, message, hang, value }, task, context) {
    for (let i = 1; i <= n; i++) {
      await context.emit(String(i).padEnd(size, "."));
      emit("emitted", { task: task.id, n: i });
    }
    if (message) context.log(message);
    return hang ? released(task, value, context.signal) : value;
  },
  bad_text: () => Promise.reject(new Error("bad \ud800 text")),
  hang: ({ value }, task, { signal }) => released(task, value, signal),
  until_cancelled: ({ value }, task, { signal }) => released(task, value, signal).catch(() => value),
  program: (_, task) =>
    new Promise((resolve, reject) => {
      const { pid } = execFile("cat", (error) => (error ? reject(error) : resolve()));
      emit("program", { task: task.id, n: pid });
    }),
  ignore_cancel: ({ value }, task) => released(task, value),
  progress({ n, message, value }, task, { signal, progress }) {
    progress(n, message);
    return released(task, value, signal);
  },
  block({ file, value }) {
    while (!existsSync(file)) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 10);
    return value;
  },
};

async function handler(task, context) {
  emit("begin", { task: task.id, attempt: task.attempt });
  try {
    const order = task.json();
    return await actions[order.do](order, task, context);
  } finally {
    emit("end", { task: task.id, cause: context.signal.reason?.message });
  }
}

async function call(op, action) {
  const controller = new AbortController();
  calls.set(op.call, controller);
  const {
    id,
    metadata,
    priority,
    idempotent,
    max_attempts: maxAttempts,
    timeout_ms: timeout,
    delay_ms: delay,
  } = op;
  const { signal } = controller;
  const fields = await action({
    id,
    metadata,
    priority,
    idempotent,
    maxAttempts,
    timeout,
    delay,
    signal,
  }).then(
    (value) => (typeof value === "string" ? { task: value } : { result: value?.text() }),
    (error) => (error === signal.reason ? { kind: "cancelled" } : describe(error)),
  );
  emit("done", { call: op.call, ...fields });
}

function describe(error) {
  if (error instanceof TaskFateUnknown) return { kind: "fate_unknown" };
  const { code, reason, message, retryAfter } = error;
  if (reason === "CANCELLED" && !(error instanceof TaskFailed)) return { kind: "cancelled" };
  return {
    kind: error instanceof TaskFailed ? "failed" : "no_verdict",
    code,
    reason,
    message,
    error_type: error.errorType,
    retry_after_ms: retryAfter,
  };
}

function jobOptions({ backoff, ...given } = {}) {
  return {
    maxAttempts: given.max_attempts,
    priority: given.priority,
    attemptTimeout: given.attempt_timeout_ms,
    timeToLive: given.time_to_live_ms,
    retention: given.retention_ms,
    failedRetention: given.failed_retention_ms,
    onFinish: given.on_finish && { function: given.on_finish },
    backoff: backoff && {
      initial: backoff.initial_ms,
      maximum: backoff.maximum_ms,
      multiplier: backoff.multiplier,
      jitter: backoff.jitter,
    },
  };
}

const operations = {
  start(op) {
    const { id, slots, prefetch, drain_timeout_ms: drainTimeout } = op;
    const stallTimeout = op.stall_timeout_ms ?? (thread ? "1m" : 0);
    worker = new Worker({ ...connection(op), id, slots, prefetch, drainTimeout, stallTimeout, errors });
    for (const name of op.functions) worker.task(name, handler, policies[name]);
    worker.run({ signals: true }).then(
      () => emit("exit", { error: null }),
      (error) => emit("exit", { error: error.message }),
    );
  },
  release: (op) => releases.get(op.task)?.(),
  stop: () => worker.stop(),
  connect: (op) => (client = createClient(connection(op))),
  submit: (op) => call(op, (options) => client.submit(op.function, op.payload ?? "", options)),
  stream: (op) =>
    call(op, async (options) => {
      const answer = client.stream(op.function, op.payload ?? "", options);
      for await (const piece of answer) {
        emit("item", { call: op.call, text: piece.text() });
        if (op.after_piece === "stall") await new Promise(() => {});
        if (op.after_piece === "leave") break;
      }
      return answer.result();
    }),
  enqueue: (op) =>
    call(op, (options) =>
      client.enqueue(op.function, op.payload ?? "", { ...options, manual: op.manual, unique: op.unique }),
    ),
  enqueue_job(op) {
    const job = defineJob(op.function, jobOptions(op.definition));
    return call(op, ({ signal }) => client.enqueue(job, [op.payload], { ...jobOptions(op.options), signal }));
  },
  answer: (op) =>
    call(
      op,
      async ({ signal }) => void (await client.answer(op.id, op.payload, { fail: op.reason, signal })),
    ),
  send: (op) =>
    call(
      op,
      async ({ signal }) =>
        void (await client.send(op.id, op.signal, op.payload, { id: op.signal_id, signal })),
    ),
  retry: (op) =>
    call(
      op,
      async ({ signal }) =>
        void (await client.retry(op.id, {
          fromName: op.from,
          dropSignal: op.drop_signal,
          dryRun: op.dry_run,
          repeat: op.repeat,
          repeatFailed: op.repeat_failed,
          signal,
        })),
    ),
  reschedule: (op) =>
    call(op, async ({ signal }) => void (await client.reschedule(op.id, { delay: op.delay_ms, signal }))),
  update_limits: (op) =>
    call(op, ({ signal }) =>
      new Limits(client).update(op.function, { maxRunning: op.max_running }, { signal }),
    ),
  set_limits: (op) =>
    call(op, ({ signal }) => new Limits(client).set(op.function, { maxRunning: op.max_running }, { signal })),
  chain(op) {
    const steps = [{ function: op.function, input: op.payload }, ...Array(op.steps - 1).fill(op.function)];
    return call(op, ({ id, signal }) => client.chain(steps, { id, signal }));
  },
  map_join(op) {
    const items = Array(op.steps).fill(op.payload);
    return call(op, ({ id, signal }) => client.mapJoin(op.function, items, op.function, { id, signal }));
  },
  outbox_row: (op) =>
    call(op, async (options) => ({ text: () => outboxRow(op.function, op.payload, options).args[2] })),
  wait: (op) => call(op, (options) => client.wait(op.id, options)),
  output: (op) =>
    call(op, async ({ signal }) => {
      const options = { after: op.after, kinds: op.kinds, follow: !!op.follow, signal };
      for await (const item of client.output(op.id, options)) {
        const { position, kind, percent: n, restarted, skipped } = item;
        const steps = { step: item.step, restarted_step: item.restartedStep };
        if (kind !== "notice")
          emit("item", { call: op.call, position, kind, text: item.text(), n, restarted, skipped, ...steps });
      }
    }),
  cancel: (op) => calls.get(op.call).abort(),
};

const features =
  "steps journal manual unique reschedule timeouts tries step-names pages clean-up signals questions replay probe jobs streams limits";
emit("hello", { sdk: "TypeScript", features: features.split(" ") });
for await (const line of createInterface({ input: process.stdin })) {
  const op = JSON.parse(line);
  operations[op.op](op);
}
process.exit();
