// These tests need the built site; see .ci/docs.
import assert from "node:assert/strict";
import { existsSync, readdirSync } from "node:fs";
import { test } from "node:test";
import { openSite } from "./browser.mjs";

test("each page of the manual has its address on the site, also one that has moved", () => {
  const pages = readdirSync("../../../docs", { recursive: true }).filter((name) => name.endsWith(".md"));
  const missing = pages.filter((name) => !existsSync(`dist/${name.replace("README", "index").replace(/md$/, "html")}`));
  assert.ok(pages.includes("auth.md"));
  assert.deepEqual(missing, []);
});

test("an old address leads to the new page", async (t) => {
  const { browser, page } = await openSite();
  t.after(() => browser.close());
  await page.goto("/guides/limits.html", { waitUntil: "commit" });
  await page.waitForURL("/reference/limits.html");
  assert.match(await page.locator("h1").textContent(), /keys and limits/);
});
