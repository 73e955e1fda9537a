import { fileURLToPath } from "node:url";
import { chromium } from "playwright-core";
import { prepareSurroundings } from "../../../../sdk/typescript/surroundings.mjs";

prepareSurroundings();

const dist = fileURLToPath(new URL("../dist", import.meta.url));

/** Opens the built site in Chromium, which gets each file straight from the disk. */
export async function openSite() {
  const browser = await chromium.launch({ executablePath: process.env.CHROMIUM ?? "/usr/bin/chromium" });
  const page = await browser.newPage({ baseURL: "http://localhost", viewport: { width: 1440, height: 900 } });
  page.setDefaultTimeout(90_000);
  await page.route("**", (route) => {
    const path = dist + new URL(route.request().url()).pathname.replace(/\/$/, "/index.html");
    return route.fulfill({ path }).catch(() => route.fulfill({ status: 404 }));
  });
  await page.goto("/");
  await page.waitForFunction("document.querySelector('#app').__vue_app__"); // only now do its buttons work
  return { browser, page };
}

/** Types into the search box, and returns the links of the results, the best first. */
export async function search(page, words) {
  const input = page.locator("#localsearch-input");
  const results = page.locator(".VPLocalSearchBox a.result");
  if (!(await input.isVisible())) await page.getByRole("button", { name: "Search" }).click();
  await input.fill("");
  await results.first().waitFor({ state: "detached" });
  await input.fill(words);
  await results.first().waitFor();
  return results.evaluateAll((links) => links.map((link) => link.getAttribute("href")));
}
