// The example of a support chat, in Chromium.

import { chromium } from "playwright-core";
import { expect, onTestFinished, test, vi } from "vitest";
import { node } from "./setup.js";

async function open(approvalTimeout: string) {
  vi.stubEnv("APPROVAL_TIMEOUT", approvalTimeout);
  vi.stubEnv("TURNS", "2");
  const app = node("examples/support/main.mjs", "0");
  vi.unstubAllEnvs();
  onTestFinished(() => (app.child.kill("SIGTERM"), app.ended)); // so that it stops its balancer
  const browser = await chromium.launch({ executablePath: process.env.CHROMIUM ?? "/usr/bin/chromium" });
  onTestFinished(() => browser.close());
  const page = await browser.newPage();
  page.setDefaultTimeout(90_000);
  await app.prints("?port=");
  await page.goto(/open (\S+)/.exec(app.output())![1]!);
  async function say(text: string) {
    await page.fill("input", text);
    const stored = page.waitForResponse(
      (r) => r.ok() && r.request().method() === "POST" && /Signal$/.test(r.url()),
    );
    await page.click("text=Send");
    await stored;
  }
  return { app, page, say, transcript: () => page.locator("#transcript p").allTextContents() };
}

const ASKING = "I will ask a colleague.";
const REFUSED = "Sorry, that was not approved.";

test(
  "the chat streams, survives a reload, waits for approval and cleans up",
  { timeout: 240_000 },
  async () => {
    const { app, page, say, transcript } = await open("1h");
    await say("refund 40");
    await expect.poll(transcript).toEqual(["refund 40", ASKING]);

    // The reply can't end before the approval, so the message and the reload come amid it.
    await say("<b>Thanks");
    await expect.poll(transcript).toEqual(["refund 40", ASKING, "<b>Thanks"]);
    await page.reload();
    await expect.poll(transcript).toEqual(["refund 40", ASKING, "<b>Thanks"]);
    expect(await page.textContent("aside p")).toBe("Refund 40 EUR to this customer?");
    await page.click("text=Approve");
    const thanks = 'You wrote "<b>Thanks". I only know about refunds: try "refund 40".';
    const lines = ["refund 40", ASKING, "40 EUR are on their way back to you.", "<b>Thanks", thanks];
    await expect.poll(transcript).toEqual(lines);

    // The run has begun again. It still knows the refund, also after a reply has failed.
    await say("error");
    await page.waitForSelector("text=could not finish this reply");
    await say("status");
    lines.push("error", "status", "Refunds paid: 1.");
    await expect.poll(transcript).toEqual(lines);

    await say("refund 50");
    await expect.poll(() => page.textContent("aside p")).toContain("50 EUR");
    expect(app.output()).not.toContain("closed the ticket");
    await page.click("text=Cancel the chat");
    await app.prints(`closed the ticket of ${new URL(page.url()).hash.slice(1)}`);
    await expect.poll(() => page.textContent("main [role=alert]")).toBe("The chat has ended: cancelled.");
    await expect.poll(() => page.isHidden("aside p")).toBe(true);
    await page.reload();
    await expect.poll(transcript).toEqual([...lines, "refund 50", ASKING]);
  },
);

test("a refund that gets no answer in time is refused", { timeout: 240_000 }, async () => {
  const { say, transcript } = await open("1s");
  await say("refund 40");
  await expect.poll(transcript).toEqual(["refund 40", ASKING, REFUSED]);
});
