// The errors of fetch, axios, pg and the AI SDK, replayed by another process and from the journals of 0.5.0.

import { spawn } from "node:child_process";
import { once } from "node:events";
import { chmodSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { beforeAll, expect, test, vi } from "vitest";
import { playBack } from "./recording.js";
import { balancer, client, directory, node } from "./setup.js";

const LIBRARIES = ["ai", "axios", "fetch", "pg", "response", "timeout"];
const NOBODY = 65534;

let url: string;
let postgres: string;

beforeAll(async () => {
  const server = createServer((request, response) => {
    if (request.url === "/hang") return;
    if (request.url === "/cut") return void request.resume().on("end", () => request.socket.end());
    response.writeHead(402, { "content-type": "application/json", "set-cookie": "id=SECRET" });
    response.end(JSON.stringify({ error: { message: "no funds" } }));
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  return () => server.close().closeAllConnections();
});

beforeAll(async () => {
  postgres = mkdtempSync(join(tmpdir(), "reparto-pg-"));
  chmodSync(postgres, 0o777);
  // Debian does not put these programs on the PATH, and they refuse to run as root.
  const script =
    'for bin in /usr/lib/postgresql/*/bin; do PATH="$PATH:$bin"; done; ' +
    'initdb -D data -A trust -U test --no-sync --locale=C >&2 && exec postgres -D data -F -h "" -p 5432 -k "$PWD"';
  const server = spawn("sh", ["-c", script], { cwd: postgres, uid: process.getuid!() || NOBODY });
  const ended = once(server, "close");
  let log = "";
  server.stderr.on("data", (chunk) => (log += chunk));
  await vi.waitUntil(() => log.includes("ready to accept") || server.exitCode !== null, 110_000);
  expect(log).toContain("ready to accept");
  return async () => {
    server.kill("SIGQUIT");
    await ended;
    rmSync(postgres, { recursive: true });
  };
});

/** Runs the sagas until they wait, in a process that is then killed. */
async function begin(grpc: string): Promise<void> {
  const c = client(grpc);
  const before = node("test/library-worker.mjs", grpc, url, postgres);
  for (const id of LIBRARIES) {
    await expect.poll(async () => (await c.get(id)).state).not.toMatch(/queued|running/);
    expect(before.output()).toContain(`release ${id}`);
  }
  before.child.kill("SIGKILL");
  await before.ended;
}

/** Ends the sagas that `first` has begun, after a deploy. Returns those that have charged again or failed, and all data. */
async function replay(first: (grpc: string) => Promise<void>) {
  const data = directory();
  const { grpc } = await balancer(`--store=file:${data}`);
  const c = client(grpc);
  for (const id of LIBRARIES) await c.enqueue("saga", "", { id });
  await first(grpc);
  const after = node("test/library-worker.mjs", grpc, url, postgres, "deployed");
  for (const id of LIBRARIES) await c.send(id, "go");
  const failed: string[] = [];
  for (const id of LIBRARIES)
    await c.wait(id).then(
      (result) => expect(result.text()).toBe("released"),
      (error: { reason?: string }) => failed.push(`${id} ${error.reason}`),
    );
  after.child.kill("SIGKILL");
  await after.ended;
  const files = readdirSync(data, { recursive: true }).map((name) => join(data, String(name)));
  const stored = Buffer.concat(
    files.filter((file) => statSync(file).isFile()).map((file) => readFileSync(file)),
  );
  return { charged: LIBRARIES.filter((id) => after.output().includes(`charge ${id}`)), failed, stored };
}

test("after a deploy, each saga keeps its branch, and the store has no secret", async () => {
  const { charged, failed, stored } = await replay(begin);
  expect(failed).toEqual([]);
  expect([charged, stored.includes("t_pkey"), stored.includes("SECRET")]).toEqual([[], true, false]);
});

test("a journal of 0.5.0 is replayed, and no step runs again for what its copies lack", async () => {
  const { charged, failed } = await replay((grpc) => playBack("libraries-0.5.0.json", grpc, "saga"));
  expect(charged).toEqual([]);
  expect(failed).toEqual(["ai", "axios", "response"].map((id) => `${id} STEP_OUTCOME_CHANGED`));
});
