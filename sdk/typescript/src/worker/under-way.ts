// The reports of errors that are on their way to a tracker. A process waits for them before it ends.

import { pause } from "../abort.js";

/** How long a worker that stops waits for them. */
export const STOP_WAIT_MS = 5000;

const underWay = new Set<Promise<unknown>>();

/** Counts a report until its promise settles. */
export function track(report: Promise<unknown>): void {
  const forget = () => underWay.delete(report);
  underWay.add(report);
  report.then(forget, forget);
}

export function areReportsUnderWay(): boolean {
  return underWay.size > 0;
}

/** Resolves when the present reports have ended, or after `ms`. The later calls don't wait for these. */
export async function awaitReports(ms: number): Promise<void> {
  if (underWay.size === 0) return;
  const reports = [...underWay];
  const ended = new AbortController();
  void Promise.allSettled(reports).then(() => ended.abort());
  await pause(ms, ended.signal);
  for (const report of reports) underWay.delete(report);
}
