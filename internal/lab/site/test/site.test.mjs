// These tests need the built site; see .ci/docs.
import assert from "node:assert/strict";
import { readdirSync, readFileSync } from "node:fs";
import { after, test } from "node:test";
import { openSite, search } from "./browser.mjs";

const { browser, page } = await openSite();
after(() => browser.close());

const pagesOf = (links) => [...new Set(links.map((link) => link.replace(/^\/|\.html.*/g, "")))];

for (const [words, wanted] of Object.entries({
  "rate limit": "guides/concurrency",
  concurrency: "guides/concurrency",
  cron: "guides/cron-jobs",
  "How do I retry with exponential backoff?": "guides/retries",
  deduplication: "guides/same-key",
  "graceful shutdown": "guides/graceful-shutdown",
  "dead letter queue": "guides/failed-jobs",
  "run task monthly": "guides/cron-jobs",
  "revoke subtask": "guides/timeouts",
  "unique job per period": "guides/same-key",
  "avoid overloading worker": "guides/balancing",
  "arguments not JSON serializable": "guides/jobs",
  "stop active job": "guides/timeouts",
  "clean up old results": "guides/results",
  "serve a model": "guides/calls",
  SSO: "operate/single-sign-on",
  UI: "operate/console",
  "web UI": "operate/console",
  chord: "guides/job-dependencies",
  DAG: "guides/job-dependencies",
  interceptor: "guides/middleware",
  countdown: "guides/delayed-jobs",
  "purge queue": "guides/timeouts",
  "continue as new": "guides/long-running-workflows",
  "job stuck": "operate/troubleshooting",
})) {
  test(`"${words}" finds ${wanted} among its first two pages`, async () => {
    const found = pagesOf(await search(page, words));
    assert.ok(found.slice(0, 2).includes(wanted), `found ${found}`);
  });
}

for (const [words, wanted] of Object.entries({
  debounce: "same-key.html#debounce",
  ordering: "same-key.html#ordering",
  unique: "same-key.html#unique",
  priorities: "concurrency.html#priorities",
  determinism: "workflows.html#determinism",
  "testing workflows": "testing.html#testing-workflows",
  mobile: "http.html#in-a-mobile-app",
  browser: "http.html#in-a-web-browser",
})) {
  test(`"${words}" finds the section ${wanted} among its first three results`, async () => {
    const found = (await search(page, words)).slice(0, 3);
    assert.ok(found.some((link) => link.startsWith(`/guides/${wanted}`)), `found ${found}`);
  });
}

test("the search leaves out the internals", async () => {
  const found = await search(page, "architecture mutex dispatcher simulation");
  assert.doesNotMatch(found.join("\n"), /internals|CONTRIBUTING/);
});

test("a result opens its page, and the chosen language holds on the next page", async () => {
  await search(page, "rate limit");
  await page.locator('a.result[href*="guides/concurrency"]').first().click();
  await page.locator(".vp-doc .tabs label", { hasText: "Python" }).first().click();
  await page.locator('.VPSidebar a[href*="guides/retries"]').click();
  await page.locator("main h1", { hasText: "Retries" }).waitFor();
  await page.locator("main .vp-code-group .language-python").first().waitFor();
  assert.equal(await page.locator("main .vp-code-group .language-go:visible").count(), 0);
});

for (const [old, wanted] of Object.entries({
  "guides/rate-limits.html": "guides/concurrency.html#rate-limits",
  "guides/rate-limits.html#throttle-a-function": "guides/concurrency.html#rate-limits",
  "guides/compensation.html#avoid-a-double-charge": "guides/workflow-errors.html#avoid-a-double-charge",
  "reference/jobs.html#unique-jobs": "guides/same-key.html#unique-jobs",
  "operate/deploys.html#grace-periods": "guides/graceful-shutdown.html#grace-periods",
  "operate/deploys.html#restart-a-balancer": "operate/deploys.html#restart-a-balancer",
  "reference/index.html": "index.html#appendix",
})) {
  test(`the old address ${old} leads to ${wanted}`, async () => {
    await page.goto("about:blank"); // or the browser would only scroll, if it shows that page
    await page.goto(`/${old}`, { waitUntil: "commit" });
    await page.locator(`main [id="${wanted.split("#")[1]}"]`).waitFor();
    const { pathname, hash } = new URL(page.url());
    assert.equal(pathname.replace(/\/$/, "/index.html") + hash, `/${wanted}`);
  });
}

test("the navigation leads to the API references", async () => {
  await page.getByRole("link", { name: "Python API" }).click();
  assert.match(await page.locator('[id="reparto.Client.enqueue"]').innerText(), /function/);
  await page.goto("/");
  await page.getByRole("link", { name: "TypeScript API" }).click();
  await page.locator('.col-content a[href="modules/node.html"]').click();
  await page.locator('.col-content a[href$="node.Worker.html"]').first().click();
  assert.match(await page.locator("h3#stop").innerText(), /stop/);
});

test("every heading of the pages for users fits the outline", async () => {
  const dist = new URL("../dist/", import.meta.url);
  const files = readdirSync(dist, { recursive: true });
  const forUsers = files.filter((file) => /^(start|guides|operate|reference|benchmarks|index)\b.*\.html$/.test(file));
  const headings = forUsers.flatMap((file) => {
    const built = readFileSync(new URL(file, dist), "utf8");
    const found = built.matchAll(/<(h[23]) id=[^>]*>(.*?) <a class="header-anchor"/g);
    return [...found].map(([, level, html]) => ({ file, level, html: html.replace(/<[^>]*>/g, "") }));
  });
  assert.ok(headings.length > forUsers.length, `found only ${headings.length} headings`);

  // Loading each page would take minutes, so all headings go through the outline of one that has both levels.
  await page.goto("/guides/django.html");
  const outline = page.locator(".VPDocAsideOutline");
  await outline.locator(".nested a").first().waitFor();
  await page.evaluate("document.fonts.ready");
  const cutOff = await outline.evaluate((element, all) => {
    const links = { h2: element.querySelector(".root > li > a"), h3: element.querySelector(".nested a") };
    return all.flatMap(({ file, level, html }) => {
      links[level].innerHTML = html;
      const { scrollWidth, clientWidth } = links[level];
      return scrollWidth > clientWidth ? `${file}: "${html}" needs ${scrollWidth} px of ${clientWidth}` : [];
    });
  }, headings);
  assert.deepEqual(cutOff, []);
});
