// The program of a child process. It guards the process, and then runs the user's module.

import { fileURLToPath } from "node:url";
import { Worker as Thread } from "node:worker_threads";
import { GUARD_FD, ROLE, type Role } from "./messages.js";

const MEMORY_MS = 20;

// A thread, because the handler may never return to the event loop. It kills the process group, which has
// the programs that handlers have started.
const GUARD = `
  const maxMemory = require("node:worker_threads").workerData;
  const die = () => process.kill(process.platform === "win32" ? process.pid : -process.pid, "SIGKILL");
  const parent = new (require("node:net").Socket)({ fd: ${GUARD_FD} });
  parent.on("error", die).on("end", die).resume();
  if (maxMemory)
    setInterval(() => process.memoryUsage.rss() > maxMemory && parent.write("!", die), ${MEMORY_MS});`;

const role: Role = JSON.parse(process.argv[2]!);
// A service manager signals all processes of a service. The parent drains, and then ends this one.
for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => {});
new Thread(GUARD, { eval: true, execArgv: [], env: {}, workerData: role.maxMemory }).unref();
Object.assign(globalThis, { [ROLE]: role });
process.argv.splice(1, 2, fileURLToPath(role.module));
await import(role.module);
