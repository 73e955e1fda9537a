// The default time to live of the fake's tasks, which yields to a long wait.

import { timestampFromMs, timestampMs } from "@bufbuild/protobuf/wkt";
import { DEFAULT_LIFE_MS, type Entry } from "./entry.js";
import { YEAR_MS } from "./refusals.js";

/** Lets a default time to live count from the end of a wait. */
export function extendLife(entry: Entry, waitEnd: number): void {
  const { task } = entry;
  if (!entry.hasDefaultLife) return;
  const longest = timestampMs(task.beginAgainTime ?? task.enqueueTime!) + YEAR_MS;
  task.expireTime = timestampFromMs(
    Math.max(Math.min(waitEnd + DEFAULT_LIFE_MS, longest), timestampMs(task.expireTime!)),
  );
}
