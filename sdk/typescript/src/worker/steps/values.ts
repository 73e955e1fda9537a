import { create } from "@bufbuild/protobuf";
import { quote } from "../../check.js";
import { Content, EMPTY } from "../../content.js";
import { StepSchema, SuspendSchema } from "../../gen/reparto/v1/worker_pb.js";
import { jsonOf } from "../../json.js";
import { valueOf } from "../../schema.js";
import { milliseconds, type Duration } from "../../time.js";
import type { ValueSchema } from "./api.js";
import { converting, invalidValue } from "./errors.js";
import { reused } from "./names.js";
import type { Run } from "./run.js";

/** The steps, checkpoints and sleeps of a run. */
export class Values {
  readonly #values: Map<string, Uint8Array>;

  constructor(private readonly run: Run) {
    this.#values = new Map(run.host.assigned.steps.map(({ name, value }) => [name, value]));
  }

  step<T>(name: string, action: () => unknown, schema?: ValueSchema<T>): Promise<T> {
    checkSchema(name, schema);
    return this.run.names.use("step", [name], async () => {
      const known = this.#values.get(name);
      if (known) return decodeValue(name, known, schema);
      const began = performance.now();
      const value = encodeValue(name, await action());
      const durationMs = BigInt(Math.round(performance.now() - began));
      // A value that does not fit is not saved, or no retry could replace it.
      const decoded = await decodeValue(name, value, schema);
      await this.run.save(name, { steps: [create(StepSchema, { name, value, durationMs })] });
      this.#values.set(name, value);
      return decoded;
    });
  }

  checkpoint(name: string, given: unknown): Promise<void> {
    return this.run.names.use("checkpoint", [name], async () => {
      const value = encodeValue(name, given);
      const earlier = this.#values.get(name);
      this.#values.set(name, value); // now, because answers come in any order
      try {
        await this.run.save(name, { steps: [create(StepSchema, { name, value, replace: true })] });
      } catch (error) {
        if (this.#values.get(name) !== value) throw error;
        if (earlier) this.#values.set(name, earlier);
        else this.#values.delete(name);
        throw error;
      }
    });
  }

  async saved<T>(name: string, schema?: ValueSchema<T>): Promise<T | undefined> {
    checkSchema(name, schema);
    const kind = this.run.names.kindOf(name);
    if (kind === "sleep" || kind === "child") throw reused(name, kind);
    const value = this.#values.get(name);
    return value && (await decodeValue(name, value, schema));
  }

  sleep(name: string, duration: Duration): Promise<void> {
    return this.run.names.use("sleep", [name], async () => {
      if (this.#values.has(name)) return;
      if (duration === undefined)
        throw new TypeError(`the sleep ${quote(name)} has no duration: call sleep(name, duration)`);
      // The time until a date is negative once that has passed.
      const ms = milliseconds("duration", typeof duration === "number" ? Math.max(duration, 0) : duration);
      await this.run.wait(name, create(SuspendSchema, { sleepName: name, sleepMs: BigInt(ms) }));
    });
  }
}

/** Returns JSON, and no bytes for `undefined`. */
function encodeValue(name: string, value: unknown): Uint8Array {
  return value === undefined ? EMPTY : Buffer.from(converting(name, () => jsonOf("payload", value)));
}

async function decodeValue<T>(name: string, bytes: Uint8Array, schema?: ValueSchema<T>): Promise<T> {
  try {
    const value = bytes.length > 0 ? new Content(bytes).json() : undefined;
    if (!schema) return value as T;
    return "~standard" in schema ? valueOf(await schema["~standard"].validate(value)) : await schema(value);
  } catch (cause) {
    throw invalidValue(name, cause);
  }
}

function checkSchema(name: string, schema: unknown): void {
  if (schema !== undefined && typeof schema !== "function" && !("~standard" in Object(schema)))
    throw new TypeError(`invalid schema for ${quote(name)}: pass a Standard Schema or a function`);
}
