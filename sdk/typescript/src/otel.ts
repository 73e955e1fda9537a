// OpenTelemetry spans, with the names and attributes of the other SDKs. Only this entry point needs
// @opentelemetry/api.

import {
  context,
  createTraceState,
  isSpanContextValid,
  ProxyTracerProvider,
  ROOT_CONTEXT,
  SpanKind,
  SpanStatusCode,
  trace,
  type Context,
  type Span,
  type Tracer,
  type TracerProvider,
} from "@opentelemetry/api";
import type { TaskSpan, TracedTask, Tracing } from "./tracing.js";

export type { Tracing };

type Metadata = Record<string, string>;

const MAX_ENTRIES = 64;
const MAX_BYTES = 16 << 10;
const TRACEPARENT = /^(?!ff)([\da-f]{2})-([\da-f]{32})-([\da-f]{16})-([\da-f]{2})(-.*)?$/;
const encoder = new TextEncoder();

/**
 * Returns the value for the option `tracing` of a client, a worker and `outboxRow`. The task's metadata carry
 * the W3C context, as much of it as fits. Default of `provider`: the global one.
 *
 * ```ts
 * const client = createClient({ tracing: openTelemetry() });
 * ```
 *
 * The worker's span is active in the handler; in a child process, spans become its children, but can't change it.
 * The span of `run` is called `enqueue`, and lasts until the outcome.
 */
export function openTelemetry(provider: TracerProvider = trace.getTracerProvider()): Tracing {
  if (typeof provider?.getTracer !== "function")
    throw new TypeError("invalid provider: pass a TracerProvider, or nothing for the global one");
  const clients = provider.getTracer("reparto/client");
  const workers = provider.getTracer("reparto/worker");
  return {
    send(verb, task) {
      const active = context.active();
      const parent = hasSpan(active) ? active : extract(active, task.metadata);
      const kind = verb === "submit" ? SpanKind.CLIENT : SpanKind.PRODUCER;
      const attributes = attributesOf("send", task);
      const span = clients.startSpan(`${verb} ${task.function}`, { kind, attributes }, parent);
      return taskSpan(clients, trace.setSpan(parent, span), span);
    },
    process(task, workerId) {
      // A span that is active around the worker's `run` has nothing to do with the task.
      const parent = extract(ROOT_CONTEXT, task.metadata);
      const attempt = { "reparto.attempt": task.attempt, "reparto.worker_id": workerId };
      const attributes = { ...attributesOf("process", task), ...attempt };
      const span = workers.startSpan(
        `process ${task.function}`,
        { kind: SpanKind.CONSUMER, attributes },
        parent,
      );
      return taskSpan(workers, trace.setSpan(parent, span), span);
    },
    remote: (metadata) => taskSpan(workers, extract(ROOT_CONTEXT, metadata)),
    inject: (metadata) => inject(context.active(), metadata),
    async flush() {
      const real = provider instanceof ProxyTracerProvider ? provider.getDelegate() : provider;
      await (real as { forceFlush?(): Promise<void> }).forceFlush?.();
    },
  };
}

function attributesOf(operation: string, task: TracedTask) {
  return {
    "messaging.system": "reparto",
    "messaging.operation.type": operation,
    "messaging.destination.name": task.function,
    ...(task.taskId && { "messaging.message.id": task.taskId }),
  };
}

function taskSpan(tracer: Tracer, inside: Context, span?: Span): TaskSpan {
  // Without a context manager, no span is ever active.
  const current = () => (hasSpan(context.active()) ? context.active() : inside);
  return {
    run: (action) => context.with(inside, action),
    inject: (metadata) => inject(inside, metadata),
    injectActive: (metadata) => inject(current(), metadata),
    step(name) {
      const parent = current();
      const step = tracer.startSpan("step", { attributes: { "reparto.step": name } }, parent);
      return taskSpan(tracer, trace.setSpan(parent, step), step);
    },
    end({ taskId, attempt, workerId, reason }) {
      if (!span) return;
      if (taskId) span.setAttribute("messaging.message.id", taskId);
      if (attempt) span.setAttributes({ "reparto.attempt": attempt, "reparto.worker_id": workerId });
      if (reason)
        span.setAttribute("error.type", reason).setStatus({ code: SpanStatusCode.ERROR, message: reason });
      span.end();
    },
  };
}

function hasSpan(within: Context): boolean {
  const span = trace.getSpanContext(within);
  return !!span && isSpanContextValid(span);
}

// The API's propagator is the program's choice, or none at all. The balancer reads only the W3C form.
function extract(into: Context, { traceparent = "", tracestate }: Metadata): Context {
  const [, version, traceId = "", spanId = "", flags = "", rest] = TRACEPARENT.exec(traceparent) ?? [];
  const traceState = tracestate ? createTraceState(tracestate) : undefined;
  const span = { traceId, spanId, traceFlags: parseInt(flags, 16), traceState, isRemote: true };
  return isSpanContextValid(span) && !(version === "00" && rest) ? trace.setSpanContext(into, span) : into;
}

function inject(from: Context, metadata: Metadata): Metadata {
  if (!hasSpan(from)) return metadata;
  const { traceId, spanId, traceFlags, traceState } = trace.getSpanContext(from)!;
  const traceparent = `00-${traceId}-${spanId}-${traceFlags.toString(16).padStart(2, "0")}`;
  const bare: Metadata = { ...metadata, traceparent };
  delete bare.tracestate; // it belongs to the previous parent
  const tracestate = traceState?.serialize();
  return [tracestate ? { ...bare, tracestate } : bare, bare].find(fits) ?? metadata;
}

function fits(metadata: Metadata): boolean {
  const entries = Object.entries(metadata);
  return entries.length <= MAX_ENTRIES && encoder.encode(entries.flat().join("")).length <= MAX_BYTES;
}
