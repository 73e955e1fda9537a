// How an attempt counts towards the backoff and the `maxAttempts` of its task.

import type { Saved } from "../gen/reparto/v1/worker_pb.js";
import type { Job } from "./job.js";
import type { SaveRequest } from "./steps/host.js";

/** Returns how many attempts have failed since the task's last progress, if this one does. */
export function countedAttempt(job: Job): number {
  return job.advanced ? 1 : asAssigned(job);
}

/** Reports whether a failure now uses up the task's attempts. */
export function isLastAttempt(job: Job): boolean {
  return job.assigned.lastAttempt && countedAttempt(job) === asAssigned(job);
}

/** Sets `job.advanced` once the balancer has saved a new name. Returns `answer`. */
export function noteProgress(job: Job, request: SaveRequest, answer: Promise<Saved>): Promise<Saved> {
  if (job.advanced || asAssigned(job) === 1) return answer;
  const isNew = ({ name }: { name: string }): boolean =>
    ![job.assigned.steps, job.assigned.inputs].some((known) => known.some((each) => each.name === name));
  answer.then(
    (saved) => {
      const started = request.children?.filter((_, i) => !saved.children[i]?.error) ?? [];
      const received = request.receive ? saved.steps : [];
      job.advanced ||= !saved.error && [...(request.steps ?? []), ...started, ...received].some(isNew);
    },
    () => undefined, // the caller gets the error
  );
  return answer;
}

function asAssigned({ assigned }: Job): number {
  return Math.max(assigned.countedAttempt, 1);
}
