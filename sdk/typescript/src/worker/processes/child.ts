import { fork, type ChildProcess } from "node:child_process";
import type { Duplex } from "node:stream";
import { messageOf } from "../../causes.js";
import { after } from "../../time.js";
import {
  EVENTS_FD,
  frameOf,
  frameReader,
  GUARD_FD,
  ORDERS_FD,
  ROLE_VARIABLE,
  type Event,
  type Order,
  type Role,
} from "./messages.js";

const EXIT_MS = 2000;
/** How long the pipes of a dead process are read, if another process keeps them open. */
const CLOSE_MS = 500;
const STDERR_CHARACTERS = 2500;
const HAS_GROUPS = process.platform !== "win32";

/** The process of a handler has ended during its task. Name it in `retryOn` to run such tasks again. */
export class ProcessDied extends Error {
  override name = "ProcessDied";

  constructor(
    readonly reason: "PROCESS_DIED" | "MEMORY_EXCEEDED",
    message: string,
    /** The end of what the process wrote to standard error during the task. */
    readonly stderr = "",
  ) {
    super(message);
    this.stack = `${this.name}: ${message}`; // the parent's frames say nothing about it
  }
}

/** One child process, as its parent sees it. */
export class Child {
  /** Resolves when the process has ended and all its events were handled. Never rejects. */
  readonly ended: Promise<ProcessDied>;
  /** Resolves with whether the process got as far as serving tasks. */
  readonly ready: Promise<boolean>;
  onEvent: (event: Event) => void = () => {};
  readonly #process: ChildProcess;
  readonly #orders?: Duplex;
  #stderr = "";
  #exceeded = "";
  #trouble = "";
  #cancelKill?: () => void;
  #exited = false;

  constructor(role: Role, startTimeout: number) {
    // In a bundle, "./main.js" is missing, or is the user's program, which would start processes of its own.
    if (!import.meta.url?.endsWith("/worker/processes/child.js"))
      throw new Error("processes needs the files of @reparto/sdk, which is bundled: mark it as external");
    const heap = role.maxMemory ? [`--max-old-space-size=${Math.ceil(role.maxMemory / 2 ** 20)}`] : [];
    this.#process = fork(new URL(role.module), process.argv.slice(2), {
      // In a group of its own, it does not get the terminal's Ctrl-C, and can be killed with its children.
      detached: HAS_GROUPS,
      execArgv: [...heap, `--import=${new URL("./main.js", import.meta.url)}`, ...inheritedFlags()],
      env: { ...process.env, [ROLE_VARIABLE]: JSON.stringify(role) },
      serialization: "advanced",
      stdio: ["ignore", "inherit", "pipe", "ipc", "pipe", "pipe", "pipe"],
    });
    this.#process.on("message", () => {}); // without a listener, Node would keep all that the program sends
    this.#orders = this.#pipe(ORDERS_FD)?.resume();
    this.ended = this.#end();
    this.ready = new Promise((resolve) => {
      this.onEvent = () => resolve(true);
      void this.ended.then(() => resolve(false));
    });
    const trouble = `it was not ready after ${startTimeout} ms (startTimeout)`;
    void this.ready.then(after(startTimeout, () => this.#killFor(trouble)));
    this.#read(role);
  }

  send(order: Order): void {
    if (order.kind === "run") this.#stderr = "";
    this.#orders?.write(frameOf(order));
  }

  /** Asks the process to exit, and kills it if it does not. */
  retire(cleanupMs: number): void {
    this.send({ kind: "exit" });
    this.killAfter(Math.max(EXIT_MS, cleanupMs));
  }

  /** Replaces the time of an earlier call. */
  killAfter(ms: number): void {
    this.spare();
    if (!this.#exited) this.#cancelKill = after(ms, () => this.#kill());
  }

  /** Undoes `killAfter`. */
  spare(): void {
    this.#cancelKill?.();
  }

  #killFor(trouble: string): void {
    this.#trouble ||= trouble;
    this.#kill();
  }

  #kill(): void {
    const { pid } = this.#process;
    if (!pid || this.#exited) return; // by now the number may be another's
    try {
      process.kill(HAS_GROUPS ? -pid : pid, "SIGKILL");
    } catch {
      // Nothing of it is left.
    }
  }

  /** There are no pipes if the system had no descriptors for them. `ended` reports a broken one. */
  #pipe(fd: number): Duplex | undefined {
    return (this.#process.stdio?.at(fd) as Duplex | undefined)?.on("error", () => {});
  }

  #read({ maxMemory }: Role): void {
    const read = frameReader<Event>((event) => this.onEvent(event));
    this.#pipe(EVENTS_FD)?.on("data", (chunk: Buffer) => {
      try {
        read(chunk);
      } catch (error) {
        this.#killFor(`its messages can't be read: ${messageOf(error)}`);
      }
    });
    this.#pipe(GUARD_FD)?.on(
      "data",
      () => (this.#exceeded = `maxMemory (${Math.round(maxMemory / 2 ** 20)} MiB)`),
    );
    this.#pipe(2)
      ?.setEncoding("utf8")
      .on("data", (text: string) => {
        process.stderr.write(text);
        const both = this.#stderr + text;
        if (/FATAL ERROR: .*heap out of memory/.test(both)) this.#exceeded ||= "the limit of its heap";
        this.#stderr = both.slice(-STDERR_CHARACTERS);
      });
  }

  async #end(): Promise<ProcessDied> {
    const child = this.#process;
    const closed = new Promise((resolve) => child.on("close", resolve));
    await new Promise<void>((resolve) => {
      child.on("exit", () => resolve());
      child.on("error", (error) => {
        this.#trouble ||= messageOf(error);
        if (!child.pid) resolve();
      });
    });
    this.#kill(); // the programs that it has started
    this.#exited = true;
    this.spare();
    let timer: NodeJS.Timeout | undefined;
    await Promise.race([
      closed,
      new Promise((resolve) => (timer = setTimeout(setImmediate, CLOSE_MS, resolve))),
    ]);
    clearTimeout(timer);
    for (const pipe of child.stdio ?? []) pipe?.destroy();
    return this.#cause();
  }

  #cause(): ProcessDied {
    const { exitCode, signalCode } = this.#process;
    const stderr = this.#stderr.toWellFormed().trim();
    if (this.#exceeded && exitCode !== 0)
      return new ProcessDied("MEMORY_EXCEEDED", `the handler's process exceeded ${this.#exceeded}`, stderr);
    const hint = signalCode === "SIGKILL" ? ", as when the system runs out of memory" : "";
    const how = signalCode ? `was ended by ${signalCode}${hint}` : `exited with code ${exitCode}`;
    const message = `the handler's process ${this.#trouble ? `has failed: ${this.#trouble}` : how}`;
    return new ProcessDied("PROCESS_DIED", message, stderr);
  }
}

/** Returns Node's flags, such as those of loaders, without those that choose a program or open a port. */
function inheritedFlags(): string[] {
  const hasValue = (flag = "") => /^(-e|-p|-pe|--eval|--print|--input-type|--watch-path)$/.test(flag);
  return process.execArgv.filter(
    (flag, i, all) =>
      !hasValue(flag) && !hasValue(all[i - 1]) && !/^--(eval|print|input-type|inspect|watch|test)/.test(flag),
  );
}
