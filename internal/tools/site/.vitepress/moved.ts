import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { posix as path } from "node:path";

const POINTER = /^# Moved\n[^]*?\]\(([^)]+)\.md\)/;

/** Writes a redirect into the built site for each page of the manual that only points to its new place. */
export function writeRedirects(root: string, out: string): void {
  const docs = path.join(root, "docs");
  const pages = readdirSync(docs, { recursive: true, encoding: "utf8" }).filter((name) => name.endsWith(".md"));
  for (const page of pages) {
    const pointer = POINTER.exec(readFileSync(path.join(docs, page), "utf8"));
    if (!pointer) continue;
    const target = `${pointer[1]}.html`;
    const head = `<!doctype html><title>Moved</title><meta http-equiv="refresh" content="0; url=${target}">`;
    writeFileSync(path.join(out, page.replace(/md$/, "html")), `${head}<a href="${target}">Moved</a>\n`);
  }
}
