import { string } from "../check.js";
import { encode, type Data } from "../content.js";
import { newId } from "../ids.js";
import { onlyNames } from "../names.js";
import type { Caller } from "./caller.js";
import type { CallOptions } from "./options.js";

export interface SendOptions extends CallOptions {
  /**
   * Identifies the signal among those of its name and task, in up to 128 bytes. A call with the ID of an earlier one
   * sends nothing, or rejects with SIGNAL_ID_CONFLICT if its value differs. Default: a new one.
   */
  id?: string;
}

/** A signal that is on disk. */
export interface SentSignal {
  id: string;
  /** The task had it already: from an earlier call, or from a try of this one whose answer was lost. */
  existed: boolean;
}

const checkNames = onlyNames<SendOptions>("send", { signal: true, id: true });

export async function send(
  caller: Caller,
  { taskId, name, value }: { taskId: string; name: string; value: Data | undefined },
  options: SendOptions,
): Promise<SentSignal> {
  checkNames(options);
  const data = encode("payload", value);
  const request = {
    taskId: string("id", taskId),
    name: string("name", name),
    signalId: string("id", options.id ?? "") || newId(),
    value: data instanceof Blob ? new Uint8Array(await data.arrayBuffer()) : data,
  };
  const { existed } = await caller.call({ taskId, signal: options.signal }, (call) =>
    caller.tasks.sendSignal(request, call),
  );
  return { id: request.signalId, existed };
}
