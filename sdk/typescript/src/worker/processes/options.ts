import { isAbsolute } from "node:path";
import { pathToFileURL } from "node:url";
import { integer, quote } from "../../check.js";
import { onlyNames } from "../../names.js";
import { milliseconds, type Duration } from "../../time.js";

const UNITS = { kB: 1e3, MB: 1e6, GB: 1e9, KiB: 2 ** 10, MiB: 2 ** 20, GiB: 2 ** 30 };

/**
 * How a worker runs its handlers in child processes.
 *
 * - If a process crashes, is killed or exits, its attempt fails with PROCESS_DIED, and has the end of its standard
 *   error as its stack. Above `maxMemory` (checked every 20 ms) or V8's limit for the heap, the reason is
 *   MEMORY_EXCEEDED. Both reach `onError` in the parent, and are retried for a job, or with `retryOn: ProcessDied`.
 * - While a process is replaced, a task waits for it, or is given back after a tenth of its `attemptTimeout`.
 * - A process ignores SIGTERM and Ctrl-C. It ends with its worker, also after `kill -9`, and so do the programs
 *   that it has started unless they are `detached`. One that is killed runs no stop hook.
 * - `progress` and `log` arrive even while a handler blocks. The SDK sends no `message` to a child, and ignores
 *   its `process.send`.
 * - It can't be combined with `allAddresses`.
 */
export interface ProcessOptions {
  /**
   * The file that makes this worker and calls its `run`, usually `import.meta.url`. Each process runs it again,
   * with the same arguments and environment. There `run` serves the parent and never returns, so keep other
   * work, such as a web server, out of this file.
   */
  module: string | URL;
  /** A process is replaced after so many tasks, which bounds leaks. Default or 0: no limit. */
  maxTasks?: number;
  /**
   * The resident memory of one process, in bytes or such as `"500MiB"`. A process above it is killed, and its
   * task fails with MEMORY_EXCEEDED. Programs that a handler starts don't count. Default or 0: no limit.
   */
  maxMemory?: number | `${number}${keyof typeof UNITS}`;
  /**
   * How long a cancelled handler may clean up before its process is killed. Stop hooks have as long, and at least
   * 2 s. Default or 0: half a second.
   */
  cleanupTimeout?: Duration;
  /** How long a process may take until it is ready for tasks. Default or 0: 2 minutes. */
  startTimeout?: Duration;
}

export type ProcessSettings = ReturnType<typeof processSettingsOf>;

const checkNames = onlyNames<ProcessOptions>(
  "processes",
  { module: true, maxTasks: true, maxMemory: true, cleanupTimeout: true, startTimeout: true },
  { count: "set the worker's slots, each of which is a process" },
);

export function processSettingsOf(options: ProcessOptions) {
  if (typeof options !== "object" || options === null)
    throw new TypeError("invalid processes: pass { module: import.meta.url }, and their number as slots");
  checkNames(options);
  return {
    module: moduleOf(String(options.module)),
    maxTasks: integer("maxTasks", options.maxTasks ?? 0, 0, Number.MAX_SAFE_INTEGER) || Infinity,
    maxMemory: bytesOf(options.maxMemory ?? 0),
    cleanupTimeout: milliseconds("cleanupTimeout", options.cleanupTimeout) || 500,
    startTimeout: milliseconds("startTimeout", options.startTimeout) || 120_000,
  };
}

function moduleOf(module: string): string {
  if (module.startsWith("file:")) return module;
  if (isAbsolute(module)) return pathToFileURL(module).href;
  throw new TypeError(`invalid module ${quote(module)}: pass import.meta.url, or an absolute path`);
}

function bytesOf(size: number | string): number {
  const [, number, unit] = /^([\d.]+)(\w+)$/.exec(String(size)) ?? [];
  const bytes = typeof size === "number" ? size : Number(number) * UNITS[unit as keyof typeof UNITS];
  if (bytes === 0 || (bytes >= 32 * UNITS.MiB && bytes <= Number.MAX_SAFE_INTEGER)) return bytes;
  throw new RangeError(
    `invalid maxMemory ${quote(size)}: pass at least 32 MiB, as bytes or such as "500MiB"`,
  );
}
