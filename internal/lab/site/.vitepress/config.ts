import { fileURLToPath } from "node:url";
import { slug } from "github-slugger";
import { defineConfig } from "vitepress";
import { checkAnchors } from "./anchors";
import { writePages } from "./pages";
import { readMoves, scriptOf, writeRedirects } from "./redirects";
import { search } from "./search";
import { sidebarOf } from "./sidebar";

const site = fileURLToPath(new URL("..", import.meta.url));
// The tests build small manuals of their own.
const root = process.env.DOCS_ROOT ?? `${site}../../..`;
writePages(root, `${site}build/pages`);
const moved = readMoves(`${site}moved.txt`);

export default defineConfig({
  title: "Reparto",
  description: "Calls, background jobs and durable workflows in Go, Python and TypeScript",
  base: process.env.DOCS_BASE,
  srcDir: "build/pages",
  cacheDir: "build/cache",
  outDir: "dist",
  metaChunk: true,
  ignoreDeadLinks: "localhostLinks", // these lead to programs that the reader has started
  vite: { build: { chunkSizeWarningLimit: 2000 } }, // the search's index is one chunk
  // Pages must mean the same as in the repository, so the extensions that change plain text are off.
  markdown: {
    html: false,
    linkify: false,
    attrs: { disable: true },
    anchor: { slugify: (heading) => slug(heading) },
    config(markdown) {
      markdown.disable("emoji");
      markdown.renderer.rules.code_inline = (tokens, index) =>
        `<code v-pre>${markdown.utils.escapeHtml(tokens[index].content)}</code>`;
    },
  },
  themeConfig: {
    nav: [
      { text: "Troubleshooting", link: "/operate/troubleshooting" },
      // With a target, the browser loads these pages itself.
      { text: "Python API", link: "/api/python/index.html", target: "_self" },
      { text: "TypeScript API", link: "/api/typescript/index.html", target: "_self" },
    ],
    sidebar: sidebarOf(root),
    outline: [2, 3],
    search: { provider: "local", options: search },
  },
  // A page that still exists sends the readers of its moved sections on.
  transformHead({ page }) {
    const moves = moved.get(page.replace(/\.md$/, ".html"));
    return moves ? [["script", {}, scriptOf(moves)]] : [];
  },
  buildEnd({ outDir, pages }) {
    checkAnchors(outDir, pages);
    writeRedirects(outDir, moved);
  },
});
