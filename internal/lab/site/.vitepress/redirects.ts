// A static site has no server that could redirect, and a server never sees the "#section" of an address. So each old
// address gets a script that sends the browser on.
import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { posix as path } from "node:path";
import { placeOf } from "./pages";

/** The new address for each fragment of an old page, such as "#limits". The empty fragment stands for the page. */
type Moves = Record<string, string>;

const LINE = /^([^#\s]+)(\S*) ([^#\s]+)(\S*)$/gm;

const htmlOf = (source: string): string => placeOf(`docs/${source}`).replace(/\.md$/, ".html");

/** Reads the list of moved pages. The keys are the old pages' built files, and each new address is relative to one. */
export function readMoves(file: string): Map<string, Moves> {
  const pages = new Map<string, Moves>();
  for (const [, from, section, to, toSection] of readFileSync(file, "utf8").matchAll(LINE)) {
    const page = htmlOf(from);
    const address = path.relative(path.dirname(page), htmlOf(to)) + toSection;
    pages.set(page, { ...pages.get(page), [section]: address });
  }
  return pages;
}

/** Returns the script for an old page. A section without an entry keeps its name, unless the page's entry has one. */
export function scriptOf(moves: Moves): string {
  return `{
    const moves = ${JSON.stringify(moves)};
    const page = moves[""]?.includes("#") ? moves[""] : moves[""]?.concat(location.hash);
    const address = moves[location.hash] ?? page;
    if (address) location.replace(address);
  }`;
}

/** Writes a file for each page that has moved as a whole. Without JavaScript, that file leads to the new page. */
export function writeRedirects(out: string, pages: Map<string, Moves>): void {
  for (const [page, moves] of pages) {
    if (!moves[""]) continue;
    const file = path.join(out, page);
    if (existsSync(file)) throw new Error(`moved.txt lists ${page}, which is a page of the manual`);
    mkdirSync(path.dirname(file), { recursive: true });
    writeFileSync(
      file,
      `<!doctype html><meta charset="utf-8"><title>Moved</title><script>${scriptOf(moves)}</script>
<noscript><meta http-equiv="refresh" content="0; url=${moves[""]}"></noscript>
<a href="${moves[""]}">This page has moved.</a>\n`,
    );
  }
}
