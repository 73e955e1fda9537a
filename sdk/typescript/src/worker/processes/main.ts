// Node loads this into a child process before the user's module. It guards the process.

import { Worker as Thread } from "node:worker_threads";
import { GUARD_FD, ROLE, ROLE_VARIABLE, type Role } from "./messages.js";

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

// A thread of the program loads this file again, and finds no variable.
const variable = process.env[ROLE_VARIABLE];
if (variable) {
  const role: Role = JSON.parse(variable);
  delete process.env[ROLE_VARIABLE];
  process.execArgv = process.execArgv.filter((flag) => flag !== `--import=${import.meta.url}`);
  // A service manager signals all processes of a service. The parent drains, and then ends this one.
  for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => {});
  new Thread(GUARD, { eval: true, execArgv: [], env: {}, workerData: role.maxMemory }).unref();
  Object.assign(globalThis, { [ROLE]: role });
  process.channel?.ref(); // the module may call run() without awaiting anything
}
