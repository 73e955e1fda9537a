// The worker's side of PAGES in worker.proto.

import { pause } from "../../abort.js";
import type { Saved } from "../../gen/reparto/v1/worker_pb.js";
import type { Job } from "../job.js";

/** An assignment, or the answer to a save. */
type Paged = Pick<Saved, "steps" | "inputs" | "signals" | "nextPage">;

/**
 * Adds all further pages to `first`. Resolves with the refusal of a page, if there is a final one. Once the job is
 * cancelled, it need not resolve.
 */
export async function addPages(
  job: Job,
  first: Paged,
  ask: (page: Uint8Array) => Promise<Saved>,
): Promise<Saved["error"]> {
  while (first.nextPage.length > 0) {
    const { error, steps, inputs, signals, nextPage } = await ask(first.nextPage);
    if (error) {
      if (error.retryAfterMs <= 0n) return error;
      await pause(Number(error.retryAfterMs), job.signal);
      if (job.cancelled || job.answer) return error;
      continue;
    }
    for (const step of steps) first.steps.push(step);
    for (const input of inputs) first.inputs.push(input);
    for (const signal of signals) first.signals.push(signal);
    first.nextPage = nextPage;
  }
  return undefined;
}
