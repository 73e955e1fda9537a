import { context, createTraceState, ROOT_CONTEXT, SpanKind, SpanStatusCode, trace } from "@opentelemetry/api";
import { InMemorySpanExporter, NodeTracerProvider, SimpleSpanProcessor } from "@opentelemetry/sdk-trace-node";
import { Fail, json, outboxRow, Worker } from "@reparto/sdk/node";
import { openTelemetry } from "@reparto/sdk/otel";
import { build } from "esbuild";
import { beforeEach, expect, onTestFinished, test } from "vitest";
import { balancer, client, logger } from "./setup.js";

const exporter = new InMemorySpanExporter();
const tracing = openTelemetry(); // before the provider is registered, as in a module that is imported early
new NodeTracerProvider({ spanProcessors: [new SimpleSpanProcessor(exporter)] }).register();
const tracer = trace.getTracer("test");
beforeEach(() => exporter.reset());

const all = (name: string) => exporter.getFinishedSpans().filter((span) => span.name === name);
const span = (name: string) => all(name)[0]!;
const expectChild = (child: string, parent: string) =>
  expect(span(child).parentSpanContext?.spanId, child).toBe(span(parent).spanContext().spanId);

async function start(port: "grpc" | "http" = "grpc") {
  const b = await balancer();
  const w = new Worker({ balancer: b.grpc, id: "w", logger, tracing })
    .task("outer", async (_, { client }) => {
      await new Promise(setImmediate);
      return client.enqueue("metadata", "");
    })
    .task("parent", async (_, { call }) => void (await call("a", "metadata", "", { manual: true })))
    .task("metadata", (task) => json(task.metadata))
    .task("fail", () => Promise.reject(new Fail("REFUSED", "secret")));
  tracer.startActiveSpan("around run", () => void w.run());
  onTestFinished(() => w.stop());
  return { b, c: client(b[port], port, { tracing }) };
}

test.each(["grpc", "http"] as const)(
  "a trace goes from a client to what a handler does (%s)",
  async (port) => {
    const { c } = await start(port);
    const result = await tracer.startActiveSpan("request", (request) =>
      c.submit("outer", "").finally(() => request.end()),
    );
    await c.wait(result.text());
    expectChild("submit outer", "request");
    expectChild("process outer", "submit outer");
    expectChild("enqueue metadata", "process outer");
    expectChild("process metadata", "enqueue metadata");
    const attributes = {
      "messaging.system": "reparto",
      "messaging.destination.name": "outer",
      "messaging.message.id": result.taskId,
      "reparto.attempt": 1,
      "reparto.worker_id": "w",
    };
    for (const [name, kind, type, scope] of [
      ["submit outer", SpanKind.CLIENT, "send", "reparto/client"],
      ["process outer", SpanKind.CONSUMER, "process", "reparto/worker"],
    ] as const) {
      expect(span(name).attributes).toEqual({ ...attributes, "messaging.operation.type": type });
      expect(span(name)).toMatchObject({ kind, instrumentationScope: { name: scope } });
    }
    expect(span("enqueue metadata").kind).toBe(SpanKind.PRODUCER);
  },
);

test("a span has the reason of its failure, and not the message", async () => {
  const { c } = await start();
  await expect(c.submit("fail", "")).rejects.toThrow("secret");
  await c.enqueue("idle", "one", { id: "taken" });
  const tasks = [
    { function: "stored", input: "" },
    { function: "refused", input: "", id: "taken" },
  ];
  await expect(c.enqueueAll(tasks)).rejects.toThrow();
  for (const [name, reason] of [
    ["submit fail", "REFUSED"],
    ["process fail", "REFUSED"],
    ["enqueue refused", "TASK_ID_CONFLICT"],
  ] as const)
    expect(span(name), name).toMatchObject({
      status: { code: SpanStatusCode.ERROR, message: reason },
      attributes: { "error.type": reason },
    });
  expect(span("enqueue stored").status.code).toBe(SpanStatusCode.UNSET);
});

test("the metadata carry as much of the context as fits, also from the outbox and in graphs", async () => {
  const { b, c } = await start();
  const traceId = "ab".repeat(16);
  const parent = { traceId, spanId: "cd".repeat(8), traceFlags: 1, traceState: createTraceState("a=b") };
  const inside = <T>(action: () => T) => context.with(trace.setSpanContext(ROOT_CONTEXT, parent), action);
  const entries = (count: number) =>
    Object.fromEntries(Array.from({ length: count }, (_, i) => [`k${i}`, ""]));
  const traceparent = expect.stringMatching(`^00-${traceId}-`);
  const received = async (metadata: Record<string, string>) =>
    (await c.run("metadata", "", { metadata })).json();
  expect(await inside(() => received({}))).toEqual({ traceparent, tracestate: "a=b" });
  expect(await inside(() => received(entries(63)))).toEqual({ ...entries(63), traceparent });
  expect(await inside(() => received(entries(64)))).toEqual(entries(64));
  // A forwarded task continues its trace, also one that is not sampled.
  expect(await received({ traceparent: `00-${traceId}-${parent.spanId}-00` })).toEqual({
    traceparent: expect.stringMatching(`^00-${traceId}-.*-00$`),
  });
  expect((await c.wait(await inside(() => c.mapJoin("metadata", ["a"], "metadata")))).json()).toMatchObject({
    traceparent,
  });
  const row = inside(() => outboxRow("f", "", { tracing }));
  expect(JSON.parse(row.args[2]).metadata).toEqual({ traceparent, tracestate: "a=b" });

  exporter.reset();
  await client(b.grpc).submit("metadata", "", { metadata: { traceparent: "nonsense" } });
  expect(span("process metadata").parentSpanContext).toBeUndefined();
  expect(() => client(b.grpc, "grpc", { tracing: true as never })).toThrow("@reparto/sdk/otel");
});

test("a bundle has OpenTelemetry only if it imports the entry point for it", async () => {
  async function hasOpenTelemetry(entry: string) {
    const { metafile } = await build({ entryPoints: [entry], bundle: true, write: false, metafile: true });
    return Object.keys(metafile.inputs).some((file) => file.includes("@opentelemetry"));
  }
  expect(await hasOpenTelemetry("dist/index.js")).toBe(false);
  expect(await hasOpenTelemetry("dist/otel.js")).toBe(true);
});

test("a suspension is no error of its span", async () => {
  const { c } = await start();
  await c.enqueue("parent", "");
  await expect.poll(() => span("process parent")).toBeDefined();
  expect(span("process parent").status.code).toBe(SpanStatusCode.UNSET);
});

test("a run is one trace although its caller sends none, with a span for each step that really runs", async () => {
  const b = await balancer();
  const w = new Worker({ balancer: b.grpc, logger, tracing })
    .task("part", () => {})
    .task("whole", async (_, { step, start }) => {
      const fails = ({ attempt }: { attempt: number }) => attempt === 1 && Promise.reject(new Error("down"));
      await step("first", fails, { attempts: 2, backoff: 1001 });
      await step("second", async () => void (await start("child", "part", "", { detach: true })));
    });
  void w.run();
  onTestFinished(() => w.stop());
  await client(b.grpc).run("whole", "");
  await expect.poll(() => span("process part")).toBeDefined();
  expect(new Set(exporter.getFinishedSpans().map((each) => each.spanContext().traceId)).size).toBe(1);
  expect(all("step").map(({ attributes, status }) => [attributes["reparto.step"], status.code])).toEqual([
    ["first", SpanStatusCode.ERROR],
    ["first", SpanStatusCode.UNSET],
    ["second", SpanStatusCode.UNSET],
  ]);
  expectChild("step", "process whole");
  expect(span("process part").parentSpanContext?.spanId).toBe(all("step")[2]!.spanContext().spanId);
});
