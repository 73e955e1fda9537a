// These tests need the built site; see .ci/docs.
import assert from "node:assert/strict";
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { test } from "node:test";
import { openSite } from "./browser.mjs";

test("each page of the manual has its address on the site, also one that has moved", () => {
  const pages = readdirSync("../../../docs", { recursive: true }).filter((name) => name.endsWith(".md"));
  const oldPaths = readFileSync("../../../docs/reference/old-paths.md", "utf8").matchAll(/`docs\/(.+?)`/g);
  pages.push(...Array.from(oldPaths, ([, name]) => name));
  const missing = pages.filter((name) => !existsSync(`dist/${name.replace("README", "index").replace(/md$/, "html")}`));
  assert.ok(pages.includes("auth.md"));
  assert.deepEqual(missing, []);
});

test("an old address leads to the same heading of the new page", async (t) => {
  const { browser, page } = await openSite();
  t.after(() => browser.close());
  await page.goto("/guides/limits.html#strict-order", { waitUntil: "commit" });
  await page.waitForURL("/reference/limits.html#strict-order");
  assert.match(await page.locator("h1").textContent(), /keys and limits/);
});

test("the address of a merged page leads to its section, or to the heading that it names", async (t) => {
  const { browser, page } = await openSite();
  t.after(() => browser.close());
  await page.goto("/guides/debounce.html", { waitUntil: "commit" });
  await page.waitForURL("/guides/same-key.html#debounce-and-batching");
  await page.goto("/guides/testing-workflows.html#replay-tests", { waitUntil: "commit" });
  await page.waitForURL("/guides/testing.html#replay-tests");
  assert.match(await page.locator("#replay-tests").textContent(), /Replay tests/);
});
