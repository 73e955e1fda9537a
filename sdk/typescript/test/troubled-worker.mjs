// A worker with handlers that endanger their process. A byte on stdin releases those that wait.

import { EventEmitter, once } from "node:events";
import { createReadStream, readSync } from "node:fs";
import { Worker } from "@reparto/sdk/node";

// Only on request, since this import makes stdin non-blocking.
const imported = process.argv[3] && (await import("node:process"));
const block = () => void readSync(0, Buffer.alloc(1));
process.on("SIGUSR2", () => void Promise.reject(new Error("not from a handler")));
process.on("SIGHUP", () => setTimeout(boom));
process.on("SIGALRM", () => process.exit(5));

function boom() {
  throw new Error("boom");
}

const strays = {
  timer: () => setTimeout(boom),
  immediate: () => setImmediate(boom),
  tick: () => process.nextTick(boom),
  microtask: () => queueMicrotask(boom),
  emitter: () => setTimeout(() => new EventEmitter().emit("error", new Error("boom"))),
  stream: () => createReadStream("/none"),
  nothing: () =>
    setTimeout(() => {
      throw null;
    }),
  unreadable: () =>
    setTimeout(() => {
      throw Object.defineProperty(new Error(), "message", { get: boom });
    }),
  exit: () => process.exit(3),
  importedExit: () => imported.exit(0),
  exitLater: () => setTimeout(() => process.exit(3)),
  listener: (signal) => signal.addEventListener("abort", boom),
};

await new Worker(JSON.parse(process.argv[2]))
  .task("ping", () => "pong")
  .task("float", (_, { signal }) => {
    setTimeout(() => Promise.reject(new Error("secret")));
    return once(signal, "abort");
  })
  .task("floatLater", () => void setTimeout(() => Promise.reject(new Error("secret"))))
  .task("stray", (task, { signal }) => (strays[task.text()](signal), once(signal, "abort")))
  .task("echoSignal", async () => {
    process.kill(process.pid, "SIGINT");
    await new Promise((resolve) => process.prependOnceListener("SIGINT", resolve));
    process.kill(process.pid, "SIGTERM");
    console.log("survived");
    await new Promise(() => {});
  })
  .task("block", block)
  .task("blockLater", () => new Promise(setImmediate).then(block))
  .task("wait", async () => {
    console.log("waiting");
    await once(process.stdin, "data");
  })
  .run({ signals: true });
