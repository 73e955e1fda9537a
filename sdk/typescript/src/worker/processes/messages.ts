// What a worker and its child processes say to each other. Orders and events have a pipe each. Node's IPC
// channel is left to the program, and a handler that blocks could not write to it.

import { writeSync } from "node:fs";
import { deserialize, serialize } from "node:v8";
import type { AssignTask, Saved } from "../../gen/reparto/v1/worker_pb.js";
import type { Host, Outcome } from "../job.js";
import type { Origin } from "../output.js";
import type { CurrentStep, SaveRequest } from "../steps/host.js";

export const EVENTS_FD = 4;
/** Closes when the parent dies. The child writes to it before it kills itself for its memory. */
export const GUARD_FD = 5;
export const ORDERS_FD = 6;

/** How long a child waits for the reports of its errors, which its next task or its end could lose. */
export const REPORT_MS = 2000;

/** The key on `globalThis` of a child's {@link Role}. The program may use another copy of the SDK. */
export const ROLE = Symbol.for("reparto.child");

/** The variable that brings the role to a child, which removes it. */
export const ROLE_VARIABLE = "REPARTO_CHILD_ROLE";

export interface Role {
  module: string;
  /** The functions of the worker that the child serves. */
  functions: string[];
  maxMemory: number;
}

export type Order =
  | {
      kind: "run";
      assigned: AssignTask;
      remainingMs: number;
      limits: Host["limits"];
      trace?: Record<string, string>;
    }
  | { kind: "cancel"; reason: string }
  /** The oldest call of `emit` may return. */
  | { kind: "emitted" }
  | { kind: "saved"; id: number; saved: Saved }
  /** The oldest step that has asked may begin. */
  | { kind: "begin" }
  | { kind: "exit" };

export type Event =
  | { kind: "ready" | "started" }
  /** The job was cancelled, and the listeners of its signal run: the handler does not block. */
  | { kind: "aborted" }
  | { kind: "emit"; data: Uint8Array; origin?: Origin }
  /** The handler has emitted data, but its task takes no output. */
  | { kind: "dropped" }
  | { kind: "step"; step?: CurrentStep }
  | { kind: "ownCall"; called: string; change: 1 | -1 }
  | { kind: "log"; line: string }
  | { kind: "progress"; percent: number; message: string }
  | { kind: "save"; id: number; request: SaveRequest }
  /** A step is about to begin. */
  | { kind: "ask" }
  /** With `spent`, the process must not run another task. With `reporting`, not before "reported". */
  | { kind: "outcome"; outcome: Outcome; spent: boolean; reporting: boolean }
  | { kind: "reported" };

export function frameOf(message: Order | Event): Buffer {
  const body = serialize(message);
  const frame = Buffer.concat([Buffer.alloc(4), body]);
  frame.writeUInt32BE(body.length);
  return frame;
}

/** Blocks until the pipe has taken the event. */
export function writeEvent(event: Event): void {
  const frame = frameOf(event);
  for (let offset = 0; offset < frame.length;) offset += writeSync(EVENTS_FD, frame, offset);
}

/** Returns a function that takes the chunks of a pipe. It throws for bytes that are no message. */
export function frameReader<M extends Order | Event>(
  onMessage: (message: M) => void,
): (chunk: Buffer) => void {
  let chunks: Buffer[] = [];
  let size = 0;
  let needed = 4;
  return (chunk) => {
    chunks.push(chunk);
    if ((size += chunk.length) < needed) return;
    let rest = Buffer.concat(chunks);
    while (rest.length >= (needed = 4 + (rest.length < 4 ? 0 : rest.readUInt32BE()))) {
      onMessage(deserialize(rest.subarray(4, needed)));
      rest = rest.subarray(needed);
    }
    [chunks, size] = [[rest], rest.length];
  };
}
