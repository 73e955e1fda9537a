// A worker with processes, whose handlers block, crash and leak.

import { spawn } from "node:child_process";
import { EventEmitter, once } from "node:events";
import { existsSync, writeSync } from "node:fs";
import { setImmediate } from "node:timers/promises";
import { ProcessDied, Worker } from "@reparto/sdk/node";

const { processes, broken, hangs, traced, ...options } = JSON.parse(process.argv[2]);
if (process.send && broken && existsSync(broken)) throw new Error("the module is broken");

class Declined extends Error {}

const say = (text) => writeSync(1, `${text}\n`);
const leaked = [];
const events = new EventEmitter();
let tracer;

const messages = [];
process.on("message", (message) => messages.push(message));
if (process.send && hangs) blockUntil("");

/** Prints spans. Those of a child wait in a batch until it is replaced. */
async function tracing() {
  const { BatchSpanProcessor, NodeTracerProvider, SimpleSpanProcessor } =
    await import("@opentelemetry/sdk-trace-node");
  const exporter = {
    export(spans, done) {
      for (const span of spans) {
        const { traceId, spanId } = span.spanContext();
        say(
          `span ${span.name} ${traceId} ${span.parentSpanContext?.spanId} ${spanId} ${span.status.message}`,
        );
      }
      done({ code: 0 });
    },
  };
  const processor = process.send
    ? new BatchSpanProcessor(exporter, { scheduledDelayMillis: 600_000 })
    : new SimpleSpanProcessor(exporter);
  const provider = new NodeTracerProvider({ spanProcessors: [processor] });
  provider.register();
  tracer = provider.getTracer("test");
  return (await import("@reparto/sdk/otel")).openTelemetry();
}

function blockUntil(file) {
  while (!existsSync(file)) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 10);
}

const endings = {
  segfault: () => process.kill(process.pid, "SIGSEGV"),
  exit: () => (console.error("last words"), process.exit(3)),
  stray: () => new Promise(() => setTimeout(() => JSON.parse("{"))),
  heap() {
    for (let i = 0; i < 500; i++) leaked.push(new Array(1 << 17).fill(i + 0.5));
  },
  buffers() {
    for (let i = 0; i < 64; i++) leaked.push(Buffer.alloc(8 << 20, 1));
    blockUntil("");
  },
};

await new Worker({
  ...options,
  errors: [Declined],
  tracing: traced && (await tracing()),
  processes: { module: import.meta.url, ...processes },
  onError: (error, task) => say(`onError ${task.function} ${error.reason}`),
})
  .onProcessStart(() => () => say(`${process.pid} has cleaned up`))
  .onStart(() => (say(`worker ${process.pid} starts`), () => say(`worker ${process.pid} stops`)))
  .use(async (task, _, next) => (task.metadata.wrap ? `[${await next()}]` : next()))
  .task("pid", () => `${process.pid}`)
  .task("messages", () => JSON.stringify(messages))
  .task("send", async () => {
    await new Promise((resolve) => process.send({ kind: "outcome" }, resolve));
    process.emit("message", { kind: "exit" });
    process.removeAllListeners("message").disconnect();
    return `${process.pid}`;
  })
  .task("obey", (task, { signal }) => (say(`${task.id} runs in ${process.pid}.`), once(signal, "abort")))
  .task("echo", (task) => new Blob([task.bytes(), ...task.inputs.map((input) => input.bytes())]))
  .task("span", () => tracer.startSpan("inner").end())
  .task("throw", (task) => task.missing.field)
  .task("end", (task) => endings[task.text()]())
  .task("leave", () => void once(events, "next").then(() => process.exit(1)))
  .task("next", async () => (events.emit("next"), await setImmediate(), "survived"))
  .task("endOnce", (task) => (task.attempt === 1 ? endings.exit() : "survived"), { retryOn: ProcessDied })
  .task(
    "steps",
    async (task, { step, call, sleep }) => {
      const first = await step("first", () => `from attempt ${task.attempt}`);
      if (task.attempt === 1) endings.exit();
      void sleep("never awaited", "1h").then(() => {});
      return (await call("child", "echo", first)).text();
    },
    { retryOn: ProcessDied },
  )
  .task("signalled", async (_, { receive, step, emit }) => {
    const message = await receive("first", "m");
    await step("reply", () => emit(message.text()).then(() => once(events, "never")));
  })
  .task("saga", async (task, { step, sleep }) => {
    const charge = () => (task.attempt === 1 ? Promise.reject(new Declined()) : "charged");
    const declined = await step("charge", charge).catch((error) => error instanceof Declined);
    await sleep("nap", 50);
    return `${declined}`;
  })
  .task("gate", async (task, { step }) => {
    say(`${task.id} runs in ${process.pid}.`);
    blockUntil(task.text());
    const charged = step("charge", () => say(`${task.id} is charged`));
    say(`${task.id} has called`);
    await charged;
  })
  .task("spin", (task) => {
    const helper = spawn("sleep", ["600"], { stdio: "ignore" });
    say(`${task.id} runs in ${process.pid} ${helper.pid}.`);
    for (const end = Date.now() + 600_000; Date.now() < end;);
  })
  .task("wait", (task) => (say(`${task.id} runs in ${process.pid}.`), blockUntil(task.text()), "released"))
  .task("emitPid", (_, { emit }) => emit("a").then(() => `${process.pid}`))
  .task("talk", async (task, { emit, log, progress }) => {
    for (let i = 0; i < 40; i++) await emit(String(i).padEnd(16 << 10));
    console.log("from the console");
    log("from log");
    for (let i = 1; i <= 10_000; i++) progress(i / 100);
    blockUntil(task.text());
  })
  .run({ signals: true });
