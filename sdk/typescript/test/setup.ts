// Everything that these functions start ends with the test.

import { spawn } from "node:child_process";
import { createHash } from "node:crypto";
import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { connect, createServer, type AddressInfo, type Socket } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createClient as createHttpClient } from "@reparto/sdk";
import {
  createClient,
  Worker,
  type ClientOptions,
  type TaskHandler,
  type Handler,
  type WorkerOptions,
} from "@reparto/sdk/node";
import { startBalancer } from "@reparto/sdk/testing";
import { expect, onTestFinished } from "vitest";

export const logger = { info() {}, warn() {} };

export async function balancer(...args: string[]) {
  const started = await startBalancer({ args });
  onTestFinished(() => started.stop());
  return started;
}

export function client(url: string, port: "grpc" | "http" = "grpc", more: ClientOptions = {}) {
  const options = { logger, connectTimeout: 90_000, ...more };
  const made =
    port === "grpc"
      ? createClient({ balancer: url, ...options })
      : createHttpClient({ baseUrl: url, ...options });
  onTestFinished(() => made.close());
  return made;
}

export function worker(url: string, handlers: Record<string, TaskHandler>, options: WorkerOptions = {}) {
  const made = new Worker({ balancer: url, logger, drainTimeout: 1, ...options });
  for (const [name, handler] of Object.entries(handlers)) made.task(name, handler);
  made.run().catch(() => {}); // a test may end with unanswered tasks
  onTestFinished(() => made.stop());
  return made;
}

export const echo: Handler = (task) => task.bytes();

/** A handler that returns "released" once the test says so. */
export function gate() {
  const signals: AbortSignal[] = [];
  let release!: () => void;
  const released = new Promise<string>((resolve) => (release = () => resolve("released")));
  const handler: Handler = (_, { signal }) => {
    signals.push(signal);
    return released;
  };
  return { handler, signals, release, entered: (count = 1) => expect.poll(() => signals.length).toBe(count) };
}

export function directory(): string {
  const path = mkdtempSync(join(tmpdir(), "reparto-test-"));
  onTestFinished(() => rmSync(path, { recursive: true, force: true }));
  return path;
}

/** Returns the balancer's flag for principals with these rights. The token of each is its name. */
export function authFile(rights: Record<string, object>): string {
  const path = join(directory(), "auth.yaml");
  const principals = Object.entries(rights).map(([name, granted]) => ({
    name,
    tokens: [`sha256:${createHash("sha256").update(name).digest("hex")}`],
    ...granted,
  }));
  writeFileSync(path, JSON.stringify({ principals }));
  return `--auth=${path}`;
}

/** Runs Node in another process. `ended` is its exit code or its signal. */
export function node(...args: string[]) {
  const child = spawn(process.execPath, args);
  let output = "";
  for (const stream of [child.stdout, child.stderr]) stream.on("data", (chunk) => (output += chunk));
  const ended = once(child, "close").then(([code, signal]) => code ?? signal);
  onTestFinished(() => (child.kill("SIGKILL"), ended));
  return {
    child,
    ended,
    output: () => output,
    prints: (text: string) => expect.poll(() => output).toContain(text),
  };
}

/** A TCP proxy. It keeps its address when the balancer behind it is replaced. */
export async function proxy(target: string, port = 0, host = "127.0.0.1") {
  let frozen = false;
  const sockets = new Set<Socket>();
  const server = createServer((near) => {
    const far = connect(Number(new URL(control.target).port), "127.0.0.1");
    for (const socket of [near, far]) {
      sockets.add(socket.setNoDelay());
      socket.on("error", () => {}).on("close", () => (near.destroy(), far.destroy()));
    }
    if (frozen) for (const socket of [near, far]) socket.cork();
    near.pipe(far).on("data", (chunk) => {
      if ((control.cutAfterBytes -= chunk.length) > 0) return near.write(chunk);
      control.cutAfterBytes = Infinity;
      far.destroy();
    });
  });
  await once(server.listen(port, host), "listening");
  const control = {
    target,
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    /** Cuts a connection once, after that many more bytes from the balancer. */
    cutAfterBytes: Infinity,
    /** Accepts connections and passes nothing on, like a process that hangs. */
    freeze: () => ((frozen = true), sockets.forEach((socket) => socket.cork())),
    thaw: () => ((frozen = false), sockets.forEach((socket) => socket.uncork())),
    cut: () => sockets.forEach((socket) => socket.destroy()),
  };
  onTestFinished(() => (server.close(), control.cut()));
  return control;
}

export async function all<T>(items: AsyncIterable<T>): Promise<T[]> {
  const collected: T[] = [];
  for await (const item of items) collected.push(item);
  return collected;
}
