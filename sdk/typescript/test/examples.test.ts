import { Retry, type WorkerContext } from "@reparto/sdk/node";
import { context } from "esbuild";
import { chromium } from "playwright-core";
import { expect, onTestFinished, test } from "vitest";
import { all, balancer, client, directory, echo, gate, node, proxy, worker } from "./setup.js";

test("the examples for Node work together, and end by themselves", async () => {
  const b = await balancer();
  const w = node("examples/worker.mjs", b.grpc);
  const c = node("examples/client.mjs", b.grpc);
  expect(await c.ended).toBe(0);
  expect(c.output()).toBe("submit: 6\nwait: 9\nfailed: NOT_A_NUMBER\n");
  w.child.kill("SIGTERM");
  expect(await w.ended).toBe(0);
});

test("the example of a stream runs", async () => {
  const example = node("examples/stream.mjs", (await balancer()).grpc);
  expect(await example.ended).toBe(0);
  expect(example.output()).toContain("HELLO.\nGOODBYE.\nsentences: 2\n");
});

test("the chat answers each message, and ends after its timeout", async () => {
  const chat = node("examples/chat.mjs", (await balancer()).grpc);
  expect(await chat.ended).toBe(0);
  expect(chat.output()).toBe(
    "reply/0: You have asked: Where is my parcel?\nreply/1: You have asked: Can I change the address?\nthe chat has ended\nclosed the ticket of ada\n",
  );
});

/** Serves the example, and the SDK alone as sdk.js. */
async function serve() {
  const servedir = "examples/browser";
  const entryPoints = { bundle: `${servedir}/app.js`, sdk: "dist/index.js" };
  const bundler = await context({ entryPoints, bundle: true, format: "esm", outdir: servedir, write: false });
  onTestFinished(() => bundler.dispose());
  return `http://127.0.0.1:${(await bundler.serve({ host: "127.0.0.1", port: 0, servedir })).port}`;
}

test(
  "in Chromium, a task survives a reload and a cut, and a large file travels",
  { timeout: 240_000 },
  async () => {
    const origin = await serve();
    const b = await balancer(`--http-origin=${origin}`, `--blobs=file:${directory()}`);
    const network = await proxy(b.http);
    const browser = await chromium.launch({ executablePath: process.env.CHROMIUM ?? "/usr/bin/chromium" });
    onTestFinished(() => browser.close());
    const page = await browser.newPage();
    page.setDefaultTimeout(90_000);
    const c = client(b.grpc);
    const states = async () => {
      const all = [];
      for await (const task of c.list()) all.push(task.state);
      return all;
    };

    await page.goto(`${origin}/?port=${new URL(network.url).port}`);
    await page.click("button");
    await expect.poll(states).toEqual(["queued"]);
    await page.reload();
    network.cut();
    node("examples/worker.mjs", b.grpc);
    await expect.poll(() => page.textContent("output")).toBe("6");
    expect(await states()).toEqual(["succeeded"]);

    await page.fill("input", "one");
    await page.click("button");
    await expect.poll(() => page.textContent("output")).toBe("pass numbers such as 1,2,3");

    worker(b.grpc, { echo });
    const size = await page.evaluate(`import("/sdk.js")
    .then((sdk) => sdk.createClient({ baseUrl: "${b.http}" }).run("echo", new File([new Uint8Array(4e6)], "a")))
    .then((result) => result.bytes().length)`);
    expect(size).toBe(4e6);
    const stranger = await fetch(`${b.http}/blobs/x`, { headers: { Origin: "http://other.example" } });
    expect(stranger.headers.get("Access-Control-Allow-Origin")).toBeNull();
  },
);

test(
  "in Chromium, text streams into the page, and goes on after a reload, a cut and a retry",
  { timeout: 240_000 },
  async () => {
    const origin = await serve();
    const b = await balancer(`--http-origin=${origin}`);
    const network = await proxy(b.http);
    const browser = await chromium.launch({ executablePath: process.env.CHROMIUM ?? "/usr/bin/chromium" });
    onTestFinished(() => browser.close());
    const page = await browser.newPage();
    page.setDefaultTimeout(90_000);
    const shows = (name: string, text: string) =>
      expect.poll(() => page.textContent(`[name=${name}]`)).toBe(text);

    const [reloaded, cut] = [gate(), gate()];
    const bytes = Buffer.from("<b>one</b> é two");
    const scripted = worker(b.grpc, {
      async dictate(task, context) {
        const { emit } = context as WorkerContext;
        if (task.attempt > 1) return emit("anew").then(() => "done");
        await emit(bytes.subarray(0, 12)); // up to the middle of é
        await reloaded.handler(task, context);
        await emit(bytes.subarray(12));
        await cut.handler(task, context);
        throw new Retry("once more");
      },
    });
    await page.goto(`${origin}/?port=${new URL(network.url).port}`);
    await page.click("[name=dictate]");
    await shows("words", "<b>one</b> ");
    await page.reload();
    await shows("words", "<b>one</b> ");
    network.cut();
    reloaded.release();
    await shows("words", "<b>one</b> é two");
    cut.release();
    await shows("status", "done");
    await shows("words", "anew");
    expect(await all(client(b.grpc).list())).toHaveLength(1);

    await scripted.stop();
    node("examples/worker.mjs", b.grpc);
    await page.fill("[name=text]", "uno dos");
    await page.click("[name=dictate]");
    await shows("status", "2 words");
    await shows("words", "uno dos");
    expect(await page.getAttribute("progress", "value")).toBe("100");
  },
);

test("in Chromium, a call streams, and leaving the loop cancels it", { timeout: 240_000 }, async () => {
  const origin = await serve();
  const [b, held] = [await balancer(`--http-origin=${origin}`), gate()];
  worker(b.grpc, { once: (task, context) => context.emit("é").then(() => held.handler(task, context)) });
  const browser = await chromium.launch({ executablePath: process.env.CHROMIUM ?? "/usr/bin/chromium" });
  onTestFinished(() => browser.close());
  const page = await browser.newPage();
  await page.goto(origin);
  const first = await page.evaluate(`import("/sdk.js").then(async (sdk) => {
    for await (const piece of sdk.createClient({ baseUrl: "${b.http}" }).stream("once", "")) return piece.text();
  })`);
  expect(first).toBe("é");
  await expect.poll(() => held.signals.map((signal) => signal.aborted)).toEqual([true]);
  held.release();
});
