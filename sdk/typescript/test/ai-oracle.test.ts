// With and without the adapter, an agent has the same requests, effects, usage and answer.

import { fork } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";
import type { Client } from "@reparto/sdk/node";
import { FakeClient } from "@reparto/sdk/testing";
import { build } from "esbuild";
import { expect, onTestFinished, test } from "vitest";
import type { Report } from "./ai-oracle-worker.js";
import { API_KEY, APIS, play, scenarios, type Case } from "./ai-scenarios.js";
import { provider } from "./providers.js";
import { all, balancer, client, directory, logger } from "./setup.js";

const variants = Object.entries(scenarios).map(([name, { only, since = 6 }]) =>
  [6, 7]
    .filter((version) => version >= since)
    .flatMap((version) => (only ? [only] : APIS).map((api): Case => ({ name, version, api }))),
);
const cases = variants.flat();
/** Each scenario is killed with one version and API, and with all of them if ALL_KILLS is set. */
const killed = process.env.ALL_KILLS ? cases : variants.map((each, i) => each[i % each.length]!);

async function stage({ name, version, api }: Case) {
  const { url, requests } = await provider(version, api, scenarios[name]!.answers);
  const effects: string[] = [];
  // Anthropic's client adds this field to the tools of a stream.
  const sent = () => JSON.parse(JSON.stringify(requests).replaceAll(',"eager_input_streaming":true', ""));
  return {
    url,
    record: (effect: string) => effects.push(effect),
    seen: () => ({ requests: sent(), effects }),
  };
}

/** Runs the bare agent, and returns a second stage with a function that compares a task on it. */
async function prepare(given: Case) {
  const bare = await stage(given);
  const expected = JSON.parse(JSON.stringify(await play(given, bare.url, bare.record)));
  expect(bare.seen().requests).toHaveLength(scenarios[given.name]!.answers.length);
  const ours = await stage(given);
  async function compare(c: Client, id: string) {
    expect([(await c.wait(id)).json(), ours.seen()], id).toEqual([expected, bare.seen()]);
    const output = await all(c.output(id, { kinds: ["data"] }));
    expect(output.map((item) => item.text()).join(""), id).toBe(expected.said);
    const { steps } = await c.get(id, { steps: true, payload: true });
    expect(steps!.map(({ value }) => value?.text()).join()).not.toContain(API_KEY);
    return steps!;
  }
  return { ...ours, compare, kills: 0 };
}

async function approve(c: Client): Promise<void> {
  for (const { id } of await all(c.list({ manual: true, waiting: true }))) await c.answer(id, "yes");
}

test.each(cases)("$name, suspended after each step ($version, $api)", async (given) => {
  const { url, record, compare } = await prepare(given);
  let passes = 0;
  const c = new FakeClient({ logger, checkReplay: given.api === "chat" }).task("main", async (_, context) => {
    passes++;
    const { step, sleep } = context;
    const sleepy = async (...args: Parameters<typeof step>) => {
      const value = await step(...args);
      await sleep(`after ${args[0]}`, "1m");
      return value;
    };
    Object.defineProperty(context, "step", { value: sleepy });
    return JSON.stringify(await play(given, url, record, context));
  });
  const id = await c.enqueue("main", "");
  await c.advance("20m");
  await approve(c);
  await c.advance("20m");
  await compare(c, id);
  expect(passes).toBeGreaterThan(1);
});

/** Returns the path of the worker's program. It is minified, so the adapter can rely on no name of a class. */
async function bundle(): Promise<string> {
  const outfile = join(directory(), "worker.mjs");
  const banner = { js: 'const require = (await import("node:module")).createRequire(import.meta.url);' };
  await build({
    entryPoints: ["test/ai-oracle-worker.ts"],
    outfile,
    banner,
    bundle: true,
    minify: true,
    platform: "node",
    format: "esm",
  });
  return outfile;
}

// The scenarios share each process, so there are only as many as the longest has steps.
test("all scenarios, with kill -9 after each step", { timeout: 400_000 }, async () => {
  const b = await balancer("--reconnect-window=1ms", "--claim-window=1ms");
  const c = client(b.grpc);
  const program = await bundle();
  const open = new Map<string, Awaited<ReturnType<typeof prepare>>>();
  for (const given of killed) {
    const run = await prepare(given);
    const id = Object.values(given).join().replace(/\W+/g, "-");
    await c.enqueue("main", JSON.stringify({ ...given, url: run.url }), {
      id,
      maxAttempts: 100,
      backoff: { initial: 1, maximum: 1 },
    });
    open.set(id, run);
  }
  while (open.size > 0) {
    const states = new Map<string, Report["state"]>();
    const child = fork(program, [b.grpc], { execArgv: [] }).on("message", ({ id, effect, state }: Report) => {
      if (state) states.set(id, state);
      else open.get(id)!.record(effect!);
    });
    onTestFinished(() => void child.kill("SIGKILL"));
    const working = () => [...open.keys()].filter((id) => !states.has(id));
    await expect.poll(() => approve(c).then(working), { interval: 100 }).toEqual([]);
    for (const [id, run] of open) {
      if (states.get(id) === "held") run.kills++;
      else {
        expect(await run.compare(c, id), id).toHaveLength(run.kills);
        open.delete(id);
      }
    }
    child.kill("SIGKILL");
    await once(child, "exit");
  }
});
