// The spans around the calls that send tasks.

import { Code } from "@connectrpc/connect";
import { NotAllEnqueued, NoVerdict, TaskFailed } from "../errors.js";
import type { SpanOutcome, TracedTask, Tracing } from "../tracing.js";
import type { Result } from "./info.js";

type Sent = TracedTask & { metadata: Record<string, string> };

/** The span lasts until the outcome. */
export async function tracedSubmit<T>(tracing: Tracing, task: Sent, send: () => Promise<Result<T>>) {
  const span = tracing.send("submit", task);
  task.metadata = span.inject(task.metadata);
  try {
    const result = await send();
    span.end(result);
    return result;
  } catch (error) {
    span.end(outcomeOf(error));
    throw error;
  }
}

/** Makes a span for each task, which lasts as long as `send`. */
export function tracedEnqueue<T>(
  tracing: Tracing | undefined,
  tasks: readonly { task: Sent }[],
  send: () => Promise<T>,
): Promise<T> {
  if (!tracing) return send();
  const spans = tasks.map(({ task }) => {
    const span = tracing.send("enqueue", task);
    task.metadata = span.inject(task.metadata);
    return span;
  });
  const sent = send();
  sent.then(
    () => spans.forEach((span) => span.end({})),
    (thrown: unknown) => {
      const errors = thrown instanceof NotAllEnqueued ? thrown.errors : spans.map(() => thrown ?? "");
      spans.forEach((span, i) =>
        span.end(errors[i] === undefined ? {} : { reason: outcomeOf(errors[i]).reason }),
      );
    },
  );
  return sent;
}

function outcomeOf(error: unknown): SpanOutcome {
  if (error instanceof TaskFailed) return { taskId: error.taskId, reason: error.reason || "ERROR" };
  if (error instanceof NoVerdict) return { taskId: error.taskId, reason: error.reason || Code[error.code] };
  return { reason: "ERROR" };
}
