// Turns the repository's plain Markdown into the pages that VitePress builds. A file outside docs/ becomes a page
// too if a page links to it, so that the site needs no host for the repository.
import { cpSync, existsSync, mkdirSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { posix as path } from "node:path";
import { withTabs } from "./tabs";

const IMAGE = /\.(png|svg)$/;
// Code comes first, so that nothing inside code counts as a link or a comment.
const CODE_COMMENT_OR_LINK = /^ *(`{3,})[^]*?^ *\1$|`[^`\n]*`|(<!--[^]*?-->)|\]\(([^)\s]+)\)/gm;
const LEFT_BY_TOOLS = /^(\.|node_modules$|__pycache__$|dist$|build$|bundle\.js$)/;
// A listing links to the files that users copy or read. It only names the files of other directories.
const FOR_USERS = /^(deploy|proto)\b|\/examples\b/;

/** Returns the place in the site for a path of the repository. */
export function placeOf(source: string): string {
  const place = source.startsWith("docs/") ? source.slice("docs/".length) : `repository/${source}`;
  const visible = place.replaceAll("/.", "/dot-").replace(/README\.md$/, "index.md");
  return visible.endsWith(".md") || IMAGE.test(visible) ? visible : `${visible.replaceAll(".", "-")}.md`;
}

/** Replaces the directory `out` with the manual's index and all that links lead to. Throws if a link is dead. */
export function writePages(root: string, out: string): void {
  rmSync(out, { recursive: true, force: true });
  const sources = new Set(["docs/README.md"]); // it grows during the loop

  function follow(from: string, link: string): string {
    if (/^(\w+:|#)/.test(link)) return link;
    const [file, fragment] = link.split("#");
    const target = path.join(path.dirname(from), file).replace(/\/$/, "");
    if (!existsSync(path.join(root, target))) throw new Error(`${from} has a dead link: ${link}`);
    sources.add(target);
    const relative = path.relative(path.dirname(placeOf(from)), placeOf(target));
    return fragment ? `./${relative}#${fragment}` : `./${relative}`;
  }

  for (const source of sources) {
    const place = path.join(out, placeOf(source));
    mkdirSync(path.dirname(place), { recursive: true });
    if (IMAGE.test(source)) {
      cpSync(path.join(root, source), place);
      continue;
    }
    const page = markdownOf(root, source).replace(CODE_COMMENT_OR_LINK, (code, _fence, comment, link) => {
      if (comment) return "";
      return link ? `](${follow(source, link)})` : code;
    });
    writeFileSync(place, withTabs(page));
  }
}

function markdownOf(root: string, source: string): string {
  const file = path.join(root, source);
  const title = `# \`${source}\`\n\n`;
  if (statSync(file).isDirectory()) {
    const names = readdirSync(file).filter((name) => !LEFT_BY_TOOLS.test(name));
    const item = (name: string): string =>
      FOR_USERS.test(source) ? `- [\`${name}\`](${path.basename(source)}/${name})\n` : `- \`${name}\`\n`;
    return title + names.map(item).join("");
  }
  const text = readFileSync(file, "utf8");
  if (source.endsWith(".md")) return text;
  if (text.includes("\0")) return `${title}This file is not text. You find it in the repository.\n`;
  const fence = "`".repeat(8);
  return `${title}${fence}\n${text.trimEnd()}\n${fence}\n`;
}
