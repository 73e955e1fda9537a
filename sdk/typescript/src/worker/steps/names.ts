import { quote } from "../../check.js";
import type { AssignTask } from "../../gen/reparto/v1/worker_pb.js";
import { Fail } from "../fail.js";

export const MAX_NAMES = 10_000;

type Kind = "step" | "checkpoint" | "sleep" | "child";

/** The names of a task, which its steps, checkpoints, sleeps and children share. */
export class Names {
  /** Those of earlier attempts. */
  readonly #saved = new Map<string, Kind>();
  /** Those of this attempt. */
  readonly #used = new Map<string, Kind>();

  constructor({ steps, inputs }: Pick<AssignTask, "steps" | "inputs">) {
    for (const { name, replace, slept } of steps)
      this.#saved.set(name, slept ? "sleep" : replace ? "checkpoint" : "step");
    for (const { name } of inputs) if (name) this.#saved.set(name, "child");
  }

  kindOf(name: string): Kind | undefined {
    return this.#used.get(checkName(name)) ?? this.#saved.get(name);
  }

  /** Takes the names for `action`, and frees them if it fails. Only a checkpoint may take its name again. */
  async use<T>(kind: Kind, names: readonly string[], action: () => Promise<T>): Promise<T> {
    for (const name of names) {
      const earlier = this.kindOf(name);
      if (earlier && (earlier !== kind || (kind !== "checkpoint" && this.#used.has(name))))
        throw reused(name, earlier);
    }
    const fresh = names.filter((name) => !this.#used.has(name));
    for (const name of fresh) this.#used.set(name, kind);
    try {
      return await action();
    } catch (error) {
      for (const name of fresh) this.#used.delete(name);
      throw error;
    }
  }
}

export function checkName(name: string): string {
  if (typeof name === "string" && /^[^\p{Cc}\p{Cs}]+$/u.test(name) && Buffer.byteLength(name) <= 128)
    return name;
  throw new Fail(
    "INVALID_STEP",
    `invalid name ${quote(name)}: pass 1 to 128 bytes of text, without control characters`,
  );
}

export function reused(name: string, kind: Kind): Fail {
  return new Fail(
    "STEP_NAME_REUSED",
    `${quote(name)} is already the name of a ${kind}: give each call its own`,
  );
}
