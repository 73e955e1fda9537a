import { readFileSync } from "node:fs";
import { posix as path } from "node:path";

/** Throws if a built page links to a heading that does not exist. VitePress checks only that the page does. */
export function checkAnchors(out: string, pages: string[]): void {
  const names = pages.map((page) => page.replace(/\.md$/, ".html"));
  const html = new Map(names.map((name) => [name, readFileSync(path.join(out, name), "utf8")]));
  const dead: string[] = [];
  for (const [name, text] of html) {
    for (const [, file, anchor] of text.matchAll(/<a href="(\.[^"#]*)?#([^"]+)"/g)) {
      const target = file ? path.join(path.dirname(name), file.replace(/\/$/, "/index.html")) : name;
      const exists = html.get(target)?.includes(` id="${decodeURIComponent(anchor)}"`);
      if (!exists) dead.push(`${name} has a dead link: ${target}#${anchor}`);
    }
  }
  if (dead.length > 0) throw new Error(dead.join("\n"));
}
