import { integer, string, strings } from "../check.js";
import { MARK, withMark } from "../json-string.js";

/** A task that a client is about to send. */
export interface OutgoingTask {
  readonly function: string;
  metadata: Record<string, string>;
  /** Empty if it has none. */
  key: string;
  /** 1 (urgent) to 5 (idle), or 0 for the default. */
  priority: number;
}

/**
 * Changes a task, in the context of the call that sends it. If it throws, the call sends nothing and rejects.
 *
 * It does not get the tasks of schedules and `outboxRow`. Metadata count as content, so a task with a fixed `id`
 * needs the same ones each time.
 */
export type BeforeSend = (task: OutgoingTask) => void;

/** Checks the option `beforeSend`, and returns one function that applies it. */
export function beforeSendOf(given: BeforeSend | readonly BeforeSend[] | undefined): BeforeSend | undefined {
  if (given === undefined) return undefined;
  const hooks = [given].flat();
  if (hooks.some((hook) => typeof hook !== "function" || hook.constructor.name === "AsyncFunction"))
    throw new TypeError("invalid beforeSend: pass functions that are not async");
  return (task) => {
    const { metadata, key, priority } = task;
    const outgoing = { function: task.function, metadata: { ...withMark(metadata, "") }, key, priority };
    for (const hook of hooks) hook(outgoing);
    task.metadata = withMark(strings("metadata", outgoing.metadata), metadata[MARK] ?? "");
    task.key = string("key", outgoing.key);
    task.priority = integer("priority", outgoing.priority, 0, 5);
  };
}
