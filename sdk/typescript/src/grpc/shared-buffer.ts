import { markAsUntransferable } from "node:worker_threads";

/**
 * Protects the buffer that the payloads or results of a frame share, as Node protects its pool of
 * Buffers. Otherwise, transferring one of them to a thread would empty all the others.
 */
export function protectBuffer(bytes: Uint8Array | undefined): void {
  if (bytes) markAsUntransferable(bytes.buffer);
}
