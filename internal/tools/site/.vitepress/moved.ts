import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { posix as path } from "node:path";
import { placeOf } from "./pages";

const OLD_PATHS = "docs/reference/old-paths.md";
const ROW = /^\| `(.+)` \| \[.+\]\(([^#\n]+)(#.+)?\) \|$/gm;

/** Keeps links to the manual's moved pages working: writes a redirect page for each row of the table in OLD_PATHS. */
export function writeRedirects(root: string, out: string): void {
  const fileOf = (source: string): string => path.join(out, placeOf(source).replace(/md$/, "html"));
  for (const [, oldPath, link, section = ""] of readFileSync(path.join(root, OLD_PATHS), "utf8").matchAll(ROW)) {
    const file = fileOf(oldPath);
    const target = path.relative(path.dirname(file), fileOf(path.join(path.dirname(OLD_PATHS), link)));
    // Redirect with JavaScript, so that old.html#heading leads to new.html#heading. A browser without JavaScript
    // follows the <meta> tag instead, and opens the new page at its top, or at the section that the old page has become.
    const script = `<script>location.replace("${target}" + (location.hash || "${section}"))</script>`;
    const refresh = `<noscript><meta http-equiv="refresh" content="0; url=${target}${section}"></noscript>`;
    const anchor = `<a href="${target}${section}">Moved</a>`;
    mkdirSync(path.dirname(file), { recursive: true });
    writeFileSync(file, `<!doctype html><title>Moved</title>${script}${refresh}${anchor}\n`);
  }
}
