// What clients and workers need of a tracer. otel.ts implements it, so that only its users load OpenTelemetry.

/** Makes the spans of tasks. Get one from `openTelemetry` of `@reparto/sdk/otel`. */
export interface Tracing {
  /** @internal Starts the span of a task that is sent. Its parent is the active span, or else the metadata's. */
  send(verb: "submit" | "enqueue", task: TracedTask): TaskSpan;
  /** @internal Starts the span of an attempt, as a child of the span in the task's metadata. */
  process(task: TracedTask & { attempt: number }, workerId: string): TaskSpan;
  /** @internal Stands for a span of another process, which also ends it. */
  remote(metadata: Record<string, string>): TaskSpan;
  /** @internal Returns the metadata with the active span. */
  inject(metadata: Record<string, string>): Record<string, string>;
  /** @internal Exports the spans that have ended, before the process exits. */
  flush(): Promise<void>;
}

export interface TracedTask {
  readonly function: string;
  /** Empty if the balancer chooses it. */
  readonly taskId: string;
  readonly metadata: Record<string, string>;
}

export interface TaskSpan {
  /** Calls `action` with this span as the active one. */
  run<T>(action: () => T): T;
  /** Returns the metadata with this span. */
  inject(metadata: Record<string, string>): Record<string, string>;
  /** Returns the metadata with the active span, or with this one if none is active. */
  injectActive(metadata: Record<string, string>): Record<string, string>;
  /** Starts the span of a step, below the active span or else this one. */
  step(name: string): TaskSpan;
  end(outcome: SpanOutcome): void;
}

export interface SpanOutcome {
  taskId?: string;
  attempt?: number;
  workerId?: string;
  /** Why it has failed. A failure's message is left out, because it may quote the payload. */
  reason?: string;
}

/** Checks the option `tracing`. */
export function tracingOf(tracing: Tracing | undefined): Tracing | undefined {
  if (tracing === undefined || typeof tracing?.send === "function") return tracing;
  throw new TypeError('invalid tracing: pass openTelemetry(provider), from "@reparto/sdk/otel"');
}
