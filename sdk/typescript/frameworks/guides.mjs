// Runs the code in the guides. .ci/frameworks installs and builds what it needs.

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import * as fs from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { after, test } from "node:test";
import { setTimeout } from "node:timers/promises";
import { Queue } from "bullmq";
import { createClient, Schedules } from "../dist/node.js";
import { startBalancer } from "../dist/testing.js";
import { prepareSurroundings } from "../surroundings.mjs";

prepareSurroundings();

const here = import.meta.dirname;
const sdk = dirname(here);
// Below this directory, so that it finds the packages. It gets a copy of the SDK, as from a tarball.
const project = join(here, "project");
const PATIENCE = 300_000;
const NOBODY = 65_534;

fs.rmSync(project, { recursive: true, force: true });
after(() => fs.rmSync(project, { recursive: true }));
for (const name of ["package.json", "dist"])
  fs.cpSync(join(sdk, name), join(project, "node_modules/@reparto/sdk", name), { recursive: true });
write("package.json", "{}");
for (const guide of ["recipes.md", "bullmq.md"]) {
  const text = fs.readFileSync(join(sdk, "../../docs/guides", guide), "utf8");
  for (const [, name, code] of text.matchAll(/```[jt]s\n\/\/ (\S+)\n(.*?)```/gs)) write(name, code);
}
write(
  "pages.mjs",
  `export const urls = ["one", "two words"], connection = { path: process.env.REDIS_SOCKET };
  const tried = new Set();
  export async function fetchPage(url) {
    if (tried.has(url)) return url;
    tried.add(url);
    throw new Error("busy");
  }`,
);

function write(name, text) {
  fs.mkdirSync(dirname(join(project, name)), { recursive: true });
  fs.writeFileSync(join(project, name), text);
}

async function eventually(condition, explain = () => "") {
  for (const end = Date.now() + PATIENCE; Date.now() < end; await setTimeout(20)) {
    const value = await condition();
    if (value) return value;
  }
  assert.fail(`the condition did not come true\n${explain()}`);
}

/** Starts a balancer, and returns its client and the means to start programs that use it. */
async function setUp(t, variables = {}) {
  const balancer = await startBalancer();
  const client = createClient({ balancer: balancer.grpc });
  t.after(() => (client.close(), balancer.stop()));
  const env = {
    PATH: process.env.PATH,
    REPARTO_BALANCER: balancer.grpc,
    NEXT_TELEMETRY_DISABLED: "1",
    NEXT_IGNORE_INCORRECT_LOCKFILE: "1", // it would ask the registry
    NO_COLOR: "1",
    ...variables,
  };
  const start = (program, ...args) => {
    const child = spawn(program, args, { cwd: project, env, timeout: PATIENCE, killSignal: "SIGKILL" });
    const ended = once(child, "close");
    let output = "";
    for (const stream of [child.stdout, child.stderr]) stream.on("data", (text) => (output += text));
    t.after(() => (child.kill("SIGKILL"), ended));
    const succeeds = async () => (assert.equal((await ended)[0], 0, output), output);
    const prints = (pattern) =>
      eventually(
        () => pattern.exec(output) ?? assert.equal(child.exitCode, null, output),
        () => output,
      );
    return { succeeds, prints, stop: (signal) => (child.kill(signal), succeeds()) };
  };
  return { client, start, address: new URL(balancer.grpc).host };
}

/** Starts PostgreSQL on a socket of its own, and returns its URL. */
async function startPostgres(t) {
  const cwd = fs.mkdtempSync(join(tmpdir(), "postgres-"));
  fs.chmodSync(cwd, 0o777);
  // Debian does not put these programs on the PATH, and they refuse to run as root.
  const script =
    'for bin in /usr/lib/postgresql/*/bin; do PATH="$PATH:$bin"; done; ' +
    'initdb -D data -A trust -U test -E UTF8 --no-sync --locale=C >&2 && exec postgres -D data -F -h "" -p 5432 -k "$PWD"';
  const server = spawn("sh", ["-c", script], { cwd, uid: process.getuid() || NOBODY });
  const ended = once(server, "close");
  t.after(async () => {
    server.kill("SIGQUIT");
    await ended;
    fs.rmSync(cwd, { recursive: true });
  });
  let log = "";
  server.stderr.on("data", (text) => (log += text));
  await eventually(() => log.includes("ready to accept") || assert.equal(server.exitCode, null, log));
  return `postgres:///postgres?user=test&host=${cwd}`;
}

test("Drizzle, Zod and Kysely", async (t) => {
  const url = await startPostgres(t);
  const { client, start, address } = await setUp(t, { DATABASE_URL: url });
  await start(process.env.REPARTO_OUTBOX_BINARY, "install", url).succeeds();
  await start("psql", url, "-c", "CREATE TABLE orders (id integer PRIMARY KEY, billed boolean)").succeeds();
  assert.match(await start("node", "--test-reporter=tap", "shop.test.mjs").succeeds(), /^# pass 2$/m);

  const recipes = fs.readFileSync(join(sdk, "../../docs/guides/recipes.md"), "utf8");
  const [, statement] = recipes.match(/^\| Kysely \| `(.*)` \|$/m);
  write(
    "serving.mjs",
    `import { outboxRow, outboxSql } from "@reparto/sdk/node";
    import { CompiledQuery, Kysely, PostgresDialect } from "kysely";
    import { bill, createOrder, db, worker } from "./shop.mjs";
    const row = outboxRow(bill, { id: 1 });
    const kysely = new Kysely({ dialect: new PostgresDialect({ pool: db.$client }) });
    await kysely.transaction().execute(async (tx) => ${statement});
    console.log("enqueued", row.id, await createOrder(2));
    await worker.run({ signals: true });`,
  );
  start(process.env.REPARTO_OUTBOX_BINARY, "--from", url, "--balancer", address);
  const [, ...ids] = await start("node", "serving.mjs").prints(/enqueued (\S+) (\S+)\n/);
  for (const [i, id] of ids.entries()) {
    await client.waitForArrival(id);
    assert.equal((await client.wait(id)).json(), `INV-${i + 1}`);
  }
});

test("NestJS and Jest", async (t) => {
  const { client, start } = await setUp(t);
  write(
    "mailer.ts",
    `export class Mailer {
      async send(email: string) {
        await new Promise((stopped) => (process.once("SIGTERM", stopped), console.log("sending")));
        console.log("sent to", email);
      }
      onModuleDestroy() { console.log("closed"); }
    }`,
  );
  // As in older projects of NestJS, and in ts-jest, which don't read the "exports" of a package.
  const compilerOptions = {
    ...{ module: "commonjs", target: "es2022", outDir: "built", types: ["node", "jest"] },
    ...{ strict: true, skipLibCheck: true, experimentalDecorators: true, emitDecoratorMetadata: true },
  };
  write("tsconfig.json", JSON.stringify({ compilerOptions }));
  const jest = start(
    "node",
    "--experimental-vm-modules", // NestJS comes only as ES modules
    join(here, "node_modules/.bin/jest"),
    "--preset=ts-jest",
    "--cacheDirectory=.cache",
    "users.spec",
  );
  assert.match(await jest.succeeds(), /Tests: +1 passed/);

  await start(join(here, "node_modules/.bin/tsc"), "--module", "nodenext").succeeds();
  fs.rmSync(join(project, "tsconfig.json")); // Next.js would adopt it
  const worker = start("node", "built/worker.js");
  const id = await client.enqueue("welcome", '{"email":"ada@example.com"}');
  await worker.prints(/sending/);
  assert.match(await worker.stop(), /sent to ada@example.com\nclosed/);
  assert.equal((await client.get(id)).state, "succeeded");
});

test("Next.js", async (t) => {
  const { client, start } = await setUp(t);
  const next = join(here, "node_modules/.bin/next");
  const config = fs.readFileSync(join(project, "next.config.mjs"), "utf8");
  write("next.config.mjs", config.replace("{", `{ turbopack: ${JSON.stringify({ root: sdk })},`));
  // A page, which is bundled apart from the route, and gets its client in the same way.
  const [shared] = fs
    .readFileSync(join(project, "app/api/welcome/route.js"), "utf8")
    .match(/^const tasks.*/m);
  write("app/layout.js", "export default ({ children }) => <html><body>{children}</body></html>;");
  write(
    "app/page.js",
    `import { Admin, createClient, NoVerdict } from "@reparto/sdk/node";
    ${shared}
    export const dynamic = "force-dynamic";
    export default async function Page() {
      const known = await tasks.get("missing").catch((error) => error instanceof NoVerdict);
      const functions = await new Admin(tasks).functions();
      return "known: " + known + ", functions: " + functions.length;
    }`,
  );
  write(
    "app/api/probe/route.js",
    `import Page from "../../page.js";
    export const GET = async () => new Response(await Page());`,
  );
  await start(next, "build").succeeds();
  const [url] = await start(next, "start", "-H", "127.0.0.1", "-p", "0").prints(/http:\S+(?=\n)/);
  const body = '{"email":"ada@example.com"}';
  const { id } = await (await fetch(`${url}/api/welcome`, { method: "POST", body })).json();
  const task = await client.get(id, { payload: true });
  assert.deepEqual([task.function, task.maxAttempts, task.payload.text()], ["welcome", 20, body]);
  for (const path of ["/", "/api/probe"])
    assert.match(await (await fetch(url + path)).text(), /known: true, functions: 1/);
});

for (const options of ["slots: 8", "slots: 1, processes: { module: import.meta.url }"])
  test(`Sentry with ${options}`, async (t) => {
    const { client, start } = await setUp(t);
    const local = `{
    dsn: "http://key@sentry.invalid/1",
    transport: () => ({
      flush: async () => true,
      async send([, items]) {
        for (const [{ type }, event] of items)
          if (type === "event") process.stdout.write("event " + JSON.stringify(event) + "\\n");
        return {};
      },
    }),
  }`;
    const recipe = fs.readFileSync(join(project, "tracked.mjs"), "utf8");
    write(
      "acting.mjs",
      `${recipe.replace("init()", `init(${local})`).replace("Worker({", `Worker({ ${options},`)}
    import { once } from "node:events";
    import { Snooze } from "@reparto/sdk/node";
    async function act(task, { signal }) {
      if (task.key) Sentry.setUser({ id: task.key });
      Sentry.addBreadcrumb({ message: task.id });
      await (task.id === "slow" ? once(signal, "abort") : new Promise(setImmediate));
      if (task.attempt <= task.json()) throw task.id === "snooze" ? new Snooze(1) : new Error(task.id);
    }
    await worker.task("plain", act).task("retried", act, { retryOn: Error }).run({ signals: true });
    await Sentry.close();`,
    );
    const ids = await client.enqueueAll([
      { function: "plain", input: "1", id: "known", key: "ada" },
      { function: "plain", input: "1", id: "anonymous" },
      { function: "retried", input: "2", id: "recovers", key: "bob" },
      { function: "retried", input: "3", id: "exhausted", key: "eve" },
      { function: "plain", input: "1", id: "snooze", maxAttempts: 1 },
    ]);
    ids.push(
      await client.enqueue("plain", "0", {
        id: "slow",
        maxAttempts: 1,
        attemptTimeout: "2s",
        after: { ids: [...ids], always: true },
      }),
    );
    const worker = start("node", "acting.mjs");
    await Promise.race([worker.succeeds(), Promise.allSettled(ids.map((id) => client.wait(id)))]);

    const events = [...(await worker.stop()).matchAll(/^event (.*)/gm)].map(([, text]) => JSON.parse(text));
    const seen = events.map(({ tags, user, breadcrumbs }) => [
      tags["reparto.task_id"],
      tags["reparto.attempt"],
      user?.id,
      ...breadcrumbs.map((each) => each.message),
    ]);
    assert.deepEqual(seen.sort(), [
      ["anonymous", 1, undefined, "anonymous"],
      ["exhausted", 3, "eve", "exhausted"],
      ["known", 1, "ada", "known"],
      ["slow", 1, undefined, "slow"],
    ]);
  });

// Its events leave late, as over a network, and it has Sentry's own limit on those that are under way.
const SLOW_SENTRY = `{
  dsn: "http://key@sentry.invalid/1",
  transport: (options) => Sentry.createTransport(options, async ({ body }) => {
    await new Promise((resolve) => setTimeout(resolve, 50));
    for (const line of String(body).split("\\n"))
      if (line.includes('"exception"')) {
        const { tags, fingerprint, exception } = JSON.parse(line);
        console.log("event", tags?.["reparto.task_id"], exception.values.at(-1).value, String(fingerprint));
      }
    return {};
  }),
}`;

/** Writes the recipe for Sentry with handlers that fail, and with an abrupt end. */
function writeFailing(options) {
  const recipe = fs.readFileSync(join(project, "tracked.mjs"), "utf8");
  write(
    "failing.mjs",
    `${recipe.replace("init()", `init(${SLOW_SENTRY})`).replace("Worker({", `Worker({ ${options},`)}
    const shared = new Error("down");
    worker.task("equal", () => Promise.reject(new Error("down")));
    worker.task("shared", () => Promise.reject(shared));
    worker.task("grouped", () => (Sentry.getIsolationScope().setFingerprint(["mail"]), Promise.reject(shared)));
    worker.task("stray", () => new Promise((end) => setTimeout(() => { setImmediate(end); throw new Error("down"); })));
    worker.task("exit", () => process.kill(process.pid, "SIGKILL"));
    worker.task("block", () => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0));
    worker.task("ping", () => "pong");
    process.on("SIGUSR2", () => { throw new Error("fatal"); });
    await worker.run({ signals: true });
    process.exit(0);`,
  );
}

const eventsIn = (output) => output.match(/^event .*/gm).sort();

for (const [options, tasks] of [
  ["slots: 64", 100],
  ["slots: 1, processes: { module: import.meta.url, maxTasks: 4 }", 2],
])
  test(`Sentry gets each of equal failures with ${options}`, async (t) => {
    const { client, start } = await setUp(t);
    writeFailing(options);
    const steps = ["equal", "shared", "grouped", "stray"].flatMap((name) =>
      Array.from({ length: tasks }, (_, i) => ({ function: name, id: `${name}-${i}` })),
    );
    const ids = await client.enqueueAll(steps);
    const worker = start("node", "failing.mjs");
    await Promise.race([worker.succeeds(), Promise.allSettled(ids.map((id) => client.wait(id)))]);
    const expected = ids.map((id) => `event ${id} down ${id.startsWith("grouped") ? "mail" : undefined}`);
    assert.deepEqual(eventsIn(await worker.stop()), expected.sort());
  });

test("Sentry gets a failure although the next task kills the process", async (t) => {
  const { client, start } = await setUp(t);
  writeFailing("slots: 1, processes: { module: import.meta.url }");
  await client.enqueueAll(["equal", "exit"].map((id) => ({ function: id, id })));
  const worker = start("node", "failing.mjs");
  await assert.rejects(client.wait("exit"), { reason: "PROCESS_DIED" });
  const ids = eventsIn(await worker.stop()).map((event) => event.split(" ")[1]);
  assert.deepEqual(ids, ["equal", "exit"]);
});

test("Sentry gets the timeout of a task whose process is killed", async (t) => {
  const { client, start } = await setUp(t);
  writeFailing("slots: 1, processes: { module: import.meta.url, cleanupTimeout: 100 }");
  const worker = start("node", "failing.mjs");
  await client.run("ping", "");
  await assert.rejects(client.run("block", "", { id: "block", maxAttempts: 1, attemptTimeout: "2s" }));
  assert.deepEqual(eventsIn(await worker.stop()), ["event block cancelled: ATTEMPT_TIMEOUT undefined"]);
});

test("Sentry lets the worker outlive a task's exception, and still gets a fatal one", async (t) => {
  const { client, start } = await setUp(t);
  writeFailing("slots: 2");
  const worker = start("node", "failing.mjs");
  await assert.rejects(client.run("stray", "", { id: "stray" }), { reason: "PANIC" });
  await worker.prints(/^event stray/m);
  await Promise.race([worker.succeeds(), client.run("ping", "")]);
  await assert.rejects(worker.stop("SIGUSR2"), /^event undefined fatal/m);
});

test("BullMQ: before", async (t) => {
  const path = join(fs.mkdtempSync(join(tmpdir(), "redis-")), "socket");
  const { start } = await setUp(t, { REDIS_SOCKET: path });
  t.after(() => fs.rmSync(dirname(path), { recursive: true }));
  await start("redis-server", "--port", "0", "--unixsocket", path, "--save", "").prints(/ready to accept/i);
  const queue = new Queue("report", { connection: { path } });
  await queue.add("now", {}).finally(() => queue.close());
  await start("node", "before.mjs").prints(/^3 words/m);
});

test("BullMQ: after", async (t) => {
  const { client, start } = await setUp(t);
  const worker = start("node", "after.mjs");
  await eventually(() => new Schedules(client).trigger("nightly").catch(() => false));
  await worker.prints(/^3 words/m);
  await worker.stop();
});

test("the README's run prints what its comment says", async (t) => {
  const { start } = await setUp(t);
  const [, code] = fs.readFileSync(join(sdk, "../../README.md"), "utf8").match(/```js\n(.*?)```/s);
  write("readme.mjs", code.replace('"localhost:9090"', "process.env.REPARTO_BALANCER"));
  const program = start("node", "readme.mjs");
  await program.prints(new RegExp(`^${code.match(/console\.log.* \/\/ (.*)/)[1]}$`, "m"));
  await program.succeeds();
});
