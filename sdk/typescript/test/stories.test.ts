// The example application, with its own programs.

import { chromium } from "playwright-core";
import { expect, onTestFinished, test } from "vitest";
import { balancer, node, proxy } from "./setup.js";

const STORY =
  /^Once upon a time, <b>Ada found a door .* <b>Ada stayed for a year, and was home before breakfast\.$/;

test("its unit tests pass", async () => {
  const tests = node("--test", "--test-reporter=tap", "examples/stories/test.mjs");
  expect(await tests.ended, tests.output()).toBe(0);
  expect(tests.output()).toContain("# pass 4");
});

test("in Chromium, a story grows, and goes on after a reload and a cut", { timeout: 240_000 }, async () => {
  const b = await balancer("--heartbeat=2m");
  const server = node("examples/stories/server.mjs", b.grpc, "0");
  const toBalancer = await proxy(b.grpc);
  const browser = await chromium.launch({ executablePath: process.env.CHROMIUM ?? "/usr/bin/chromium" });
  onTestFinished(() => browser.close());
  await server.prints("\n");
  const toServer = await proxy(/http:\S+/.exec(server.output())![0]);
  const page = await browser.newPage();
  page.setDefaultTimeout(90_000);
  const story = async () => (await page.textContent("#story"))!;

  // The worker's connection stalls at the first word, so that the reload and the cut come amid the story.
  const shown: string[] = [];
  await page.exposeFunction("show", (text: string) => shown.push(text) === 1 && toBalancer.freeze());
  await page.addInitScript(`addEventListener("DOMContentLoaded", () =>
    new MutationObserver(() => story.textContent && show(story.textContent)).observe(story, { childList: true }))`);
  await page.goto(toServer.url);
  await page.fill("input", "<b>Ada");
  await page.click("button");
  node("examples/stories/worker.mjs", toBalancer.url);
  await expect.poll(story).toMatch(/^Once /);
  await page.reload();
  await expect.poll(story).toMatch(/^Once /);

  toServer.cut();
  toBalancer.thaw();
  await expect.poll(() => page.textContent("#state")).toBe("The end.");
  const whole = await story();
  expect(whole).toMatch(STORY);
  expect(shown[0]).toBe("Once ");
  expect(shown.filter((text) => !whole.startsWith(text))).toEqual([]);
});
