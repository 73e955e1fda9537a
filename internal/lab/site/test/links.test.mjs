import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { test } from "node:test";
import { prepareSurroundings } from "../../../../sdk/typescript/surroundings.mjs";

prepareSurroundings();

for (const [link, message] of [
  ["gone.md", /docs\/README.md has a dead link: gone.md/],
  ["page.md#gone", /index.html has a dead link: page.html#gone/],
]) {
  test(`a link to ${link} fails the build`, (t) => {
    const root = mkdtempSync(`${tmpdir()}/manual-`);
    t.after(() => rmSync(root, { recursive: true }));
    mkdirSync(`${root}/docs`);
    writeFileSync(`${root}/docs/README.md`, `# Index\n\n[alive](page.md#the---flag), [dead](${link})\n`);
    writeFileSync(`${root}/docs/page.md`, "# The `--flag`\n");

    const env = { ...process.env, DOCS_ROOT: root };
    const build = spawnSync("node_modules/.bin/vitepress", ["build", "--outDir", `${root}/out`], { env });
    assert.equal(build.status, 1);
    assert.match(String(build.stderr), message);
    assert.doesNotMatch(String(build.stderr), /the---flag/);
  });
}
