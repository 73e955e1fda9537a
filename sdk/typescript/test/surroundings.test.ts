// Neither these tests nor the helpers for users' tests follow the variables of production.

import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { createServer, type AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { FakeClient } from "@reparto/sdk/testing";
import { expect, onTestFinished, test, vi } from "vitest";
import { balancer, client, echo, worker } from "./setup.js";

const REPORT = `
import ${JSON.stringify(new URL("../vitest.config.mjs", import.meta.url))};
import { readdirSync } from "node:fs";
const found = { umask: process.umask(), offset: new Date().getTimezoneOffset(), home: readdirSync(process.env.HOME) };
console.log(JSON.stringify({ ...process.env, ...found }));
`;

/** Returns what a new run of the tests finds, if it starts with these variables and a strict umask. */
function reportWith(variables: Record<string, string>): Record<string, unknown> {
  const args = ["-c", 'umask 077; exec "$0" --input-type=module -e "$1"', process.execPath, REPORT];
  const env = { ...process.env, REPARTO_TEST_KEEP: "", ...variables };
  return JSON.parse(execFileSync("sh", args, { env, encoding: "utf8" }));
}

function directory(): string {
  const path = mkdtempSync(join(tmpdir(), "reparto-"));
  onTestFinished(() => rmSync(path, { recursive: true }));
  return path;
}

test("the user's surroundings are replaced", () => {
  const HOME = directory();
  const TMPDIR = join(HOME, "mis años");
  mkdirSync(TMPDIR);
  writeFileSync(join(HOME, ".npmrc"), "");
  const unwanted = { REPARTO_BALANCER: "127.0.0.1:1", https_proxy: "http://127.0.0.1:1", NEW: "1" };
  const kept = { REPARTO_TEST_KEEP: "OTEL_*", OTEL_SDK_DISABLED: "true" };
  const others = { REPARTO_TEST_SURROUNDINGS: "", HOME, TMPDIR, TZ: "Asia/Kathmandu" };
  const found = reportWith({ ...unwanted, ...kept, ...others });
  expect(Object.keys(unwanted).filter((name) => name in found)).toEqual([]);
  expect(found).toMatchObject({ ...kept, umask: 0o022, offset: 0, home: [], TMPDIR: "/tmp" });
});

test("a child keeps what its test gives it", () => {
  const variables = { REPARTO_BALANCER: "127.0.0.1:1" };
  expect(reportWith(variables)).toMatchObject({ ...variables, umask: 0o077 });
});

test("the helpers ignore the variables of production", async () => {
  const connected = vi.fn();
  const production = createServer(connected).listen(0, "127.0.0.1");
  await once(production, "listening");
  onTestFinished(() => void production.close());
  onTestFinished(() => void vi.unstubAllEnvs());
  const files = directory();
  vi.stubEnv("REPARTO_BALANCER", `127.0.0.1:${(production.address() as AddressInfo).port}`);
  vi.stubEnv("REPARTO_STORE", `file:${files}/store`);
  for (const name of ["TOKEN_FILE", "TLS_CA", "AUTH", "CONFIG"])
    vi.stubEnv(`REPARTO_${name}`, join(files, "missing"));

  const fake = new FakeClient();
  onTestFinished(() => fake.close());
  fake.task("echo", echo);
  expect((await fake.submit("echo", "fake")).text()).toBe("fake");
  const { grpc } = await balancer();
  worker(grpc, { echo });
  expect((await client(grpc).submit("echo", "real")).text()).toBe("real");

  expect(connected).not.toHaveBeenCalled();
  expect(readdirSync(files)).toEqual([]);
});
