import { Worker as Thread } from "node:worker_threads";
import { messageOf } from "../causes.js";
import type { Logger } from "../log.js";

const TICK_MS = 100;
const LONGEST_BLOCK_MS = 2000;

// The cells of the memory that a worker shares with the thread.
const ALLOWED_TICKS = 0;
/** The index of the function whose handler has not reached its first `await`, or -1. */
const CURRENT = 1;
/** From here on: the number of running handlers of each function. */
const RUNNING = 2;

// The thread's program is text, so that bundlers leave it intact. It writes to the file descriptor
// because a thread's console needs the main event loop.
const PROGRAM = `
  const { parentPort, workerData: { missedTicks } } = require("node:worker_threads");
  const byId = new Map();
  parentPort.on("message", ({ id, watch }) => (watch ? byId.set(id, watch) : byId.delete(id)));
  setInterval(() => {
    const missed = Atomics.add(missedTicks, 0, 1);
    if (missed === 0) return;
    const watches = [...byId.values()];
    if (missed !== Math.min(...watches.map(({ cells }) => cells[${ALLOWED_TICKS}]))) return;
    const distinct = (pick) => [...new Set(watches.flatMap(pick))];
    const [current] = distinct(({ cells, names }) => names[cells[${CURRENT}]] ?? []);
    const running = distinct(({ cells, names }) => names.filter((_, i) => cells[${RUNNING} + i] > 0));
    const culprit = current ? "by the handler of " + current : "(running handlers: " + (running.join(", ") || "none") + ")";
    const advice = distinct((watch) => watch.advice).join(" ");
    require("node:fs").writeSync(2,
      "reparto: the event loop has been blocked for " + missed * ${TICK_MS} + " ms " + culprit + ". " + advice + "\\n");
  }, ${TICK_MS});`;

/** What the thread knows of one worker. */
interface Watch {
  cells: Int32Array;
  names: string[];
  advice: string;
}

/** The thread that all running workers share, since each thread takes several MiB. */
class WatchThread {
  /** Set while any worker runs. */
  static current?: WatchThread;
  readonly #thread: Thread;
  readonly #ticker: NodeJS.Timeout;
  /** Those of the running workers, by the IDs of their watches. */
  readonly #loggers = new Map<number, Logger>();
  #lastId = 0;

  constructor() {
    const missedTicks = new Int32Array(new SharedArrayBuffer(4));
    this.#thread = new Thread(PROGRAM, { eval: true, execArgv: [], env: {}, workerData: { missedTicks } });
    this.#thread.on("error", (error) => {
      for (const logger of new Set(this.#loggers.values()))
        logger.warn(`the watchdog has stopped: ${messageOf(error)}`);
    });
    this.#ticker = setInterval(() => Atomics.store(missedTicks, 0, 0), TICK_MS);
  }

  /** Returns a function that removes the watch, and with the last one ends the thread. */
  add(watch: Watch, logger: Logger): () => Promise<void> {
    const id = ++this.#lastId;
    this.#loggers.set(id, logger);
    this.#thread.postMessage({ id, watch });
    return async () => {
      this.#loggers.delete(id);
      if (this.#loggers.size > 0) return this.#thread.postMessage({ id });
      WatchThread.current = undefined;
      clearInterval(this.#ticker);
      await this.#thread.terminate();
    };
  }
}

/** Names a worker's handler on stderr while the event loop is blocked. */
export class Watchdog {
  readonly #cells: Int32Array;

  constructor(readonly names: string[]) {
    this.#cells = new Int32Array(new SharedArrayBuffer(4 * (RUNNING + names.length)));
    this.current = -1;
    this.heartbeatMs = Infinity;
  }

  /** Watches until the returned function is called. */
  start(advice: string, logger: Logger): () => Promise<unknown> {
    WatchThread.current ??= new WatchThread();
    return WatchThread.current.add({ cells: this.#cells, names: this.names, advice }, logger);
  }

  /** The warning comes within one interval, and the balancer waits for three. */
  set heartbeatMs(ms: number) {
    this.#cells[ALLOWED_TICKS] = Math.max(Math.min(ms, LONGEST_BLOCK_MS) / TICK_MS, 2);
  }

  set current(index: number) {
    this.#cells[CURRENT] = index;
  }

  count(index: number, change: 1 | -1): void {
    this.#cells[RUNNING + index]! += change;
  }
}
