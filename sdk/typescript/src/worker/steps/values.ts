import { create } from "@bufbuild/protobuf";
import { quote } from "../../check.js";
import { EMPTY } from "../../content.js";
import { StepSchema } from "../../gen/reparto/v1/worker_pb.js";
import { valueOf } from "../../schema.js";
import type { Duration } from "../../time.js";
import type { ValueSchema } from "./api.js";
import { shortHash, type Call } from "./call.js";
import { converting, invalidValue } from "./errors.js";
import { reused } from "./names.js";
import type { Run } from "./run.js";
import { decodeValue, encodeValue, type Encoded } from "./stored.js";
import { sleepOf } from "./waits.js";

/** The steps, checkpoints and sleeps of a run. */
export class Values {
  readonly #values: Map<string, Uint8Array>;
  /** The names that `saved` has read with a schema, which may restore what JSON changes. */
  readonly #restored = new Set<string>();

  constructor(private readonly run: Run) {
    this.#values = new Map(run.host.assigned.steps.map(({ name, value }) => [name, value]));
  }

  step<T>(call: Call, action: () => unknown, schema?: ValueSchema<T>): Promise<T> {
    const { name } = call;
    checkSchema(name, schema);
    return this.run.names.use(call, "step", [name], async () => {
      const known = this.#values.get(name);
      if (known) return readValue(name, known, schema);
      const began = performance.now();
      const returned = await action();
      const encoded = converting(name, () => encodeValue(returned));
      if (!schema) this.#noteChange(name, encoded);
      const value = encoded.bytes;
      const durationMs = BigInt(Math.round(performance.now() - began));
      // A value that does not fit is not saved, or no retry could replace it.
      const decoded = await readValue(name, value, schema);
      await this.run.save(name, { steps: [create(StepSchema, { name, value, durationMs })] });
      this.#values.set(name, value);
      return decoded;
    });
  }

  checkpoint(call: Call, given: unknown): Promise<void> {
    const { name } = call;
    return this.run.names.use(call, "checkpoint", [name], async () => {
      const encoded = converting(name, () => encodeValue(given));
      const value = encoded.bytes;
      if (!this.#restored.has(name)) this.#noteChange(name, encoded);
      this.run.host.observer?.passes(call, shortHash(value));
      const earlier = this.#values.get(name);
      this.#values.set(name, value); // now, because answers come in any order
      try {
        const prepared = this.run.prepare(call, { name, value });
        if (prepared) await prepared;
        if (call.nth === 0 && earlier && Buffer.compare(earlier, value) === 0) return; // a replay, as fast as a step's
        const latest = this.#values.get(name) ?? value; // a later call may have overtaken this one
        await this.run.save(name, { steps: [create(StepSchema, { name, value: latest, replace: true })] });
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
    if (kind === "sleep" || kind === "child" || kind === "receive") throw reused(name, kind);
    const value = this.#values.get(name);
    if (schema) this.#restored.add(name);
    if (value && kind === "checkpoint") this.run.host.observer?.resumed(name);
    return value && (await readValue(name, value, schema));
  }

  sleep(call: Call, duration: Duration): Promise<void> {
    const { name } = call;
    return this.run.names.use(call, "sleep", [name], async () => {
      if (this.#values.has(name)) return;
      if (duration === undefined)
        throw new TypeError(`the sleep ${quote(name)} has no duration: call sleep(name, duration)`);
      const request = sleepOf(name, "duration", duration);
      await this.run.prepare(call, { name });
      await this.run.waits.wait(call, request);
      this.#values.set(name, EMPTY);
    });
  }

  #noteChange(name: string, { change, logged }: Encoded): void {
    if (!change) return;
    const problem = `the value of ${quote(name)} does not survive: ${change}: use plain data, or pass a schema`;
    if (!logged) this.run.warn("value", problem);
    this.run.host.observer?.changed(problem);
  }
}

async function readValue<T>(name: string, bytes: Uint8Array, schema?: ValueSchema<T>): Promise<T> {
  try {
    const value = decodeValue(bytes);
    if (!schema) return value as T;
    return "~standard" in schema ? valueOf(await schema["~standard"].validate(value)) : await schema(value);
  } catch (cause) {
    throw invalidValue(name, cause);
  }
}

export function checkSchema(name: string, schema: unknown): void {
  if (schema !== undefined && typeof schema !== "function" && !("~standard" in Object(schema)))
    throw new TypeError(`invalid schema for ${quote(name)}: pass a Standard Schema or a function`);
}
