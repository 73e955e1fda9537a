import { timestampDate } from "@bufbuild/protobuf/wkt";
import { nameOfState, type TaskState } from "../client/info.js";
import { Content } from "../content.js";
import { withMark } from "../json-string.js";
import { msOf, type Entry } from "./entry.js";

/** A task that a `FakeClient` has accepted. `text`, `json` and `bytes` return its payload. */
export class RecordedTask extends Content {
  readonly id: string;
  readonly function: string;
  /** It came from `submit`, so it is not stored. */
  readonly submitted: boolean;
  /** It takes an answer. */
  readonly manual: boolean;
  readonly key: string;
  /** The option `unique`, or "". */
  readonly unique: string;
  readonly priority: number;
  readonly maxAttempts: number;
  readonly metadata: Readonly<Record<string, string>>;
  /** The option `delay` in milliseconds, or 0. */
  readonly delay: number;
  /** Absent if it could run at once. */
  readonly runAt?: Date;
  /** The IDs of its dependencies. */
  readonly after: readonly string[];
  readonly #entry: Entry;

  /** @internal */
  constructor(entry: Entry) {
    const { task, spec, live } = entry;
    super(spec.payload);
    this.id = task.taskId;
    this.function = task.function;
    this.submitted = live;
    this.manual = task.manual;
    this.key = task.key;
    this.unique = spec.unique;
    this.priority = task.priority;
    this.maxAttempts = task.maxAttempts;
    this.metadata = { ...withMark(task.metadata, "") };
    this.delay = msOf(spec.delay);
    this.runAt = task.runAt && timestampDate(task.runAt);
    this.after = [...(task.after?.taskIds ?? [])];
    this.#entry = entry;
  }

  /** Its present state. */
  get state(): TaskState {
    return nameOfState(this.#entry.task.state);
  }
}
