import { readFileSync } from "node:fs";
import { posix as path } from "node:path";
import type { DefaultTheme } from "vitepress";
import { placeOf } from "./pages";

const REFERENCE = "docs/reference/README.md";
const OPEN_SECTIONS = 3;

/** Returns the sections of the manual's index. The pages of the reference come from its own index. */
export function sidebarOf(root: string): DefaultTheme.SidebarItem[] {
  const read = (source: string): string => readFileSync(path.join(root, source), "utf8");

  function itemsOf(text: string, directory: string): DefaultTheme.SidebarItem[] {
    return [...text.matchAll(/\]\(([^)#]+\.md)\)/g)].flatMap(([, link]) => {
      const source = path.join(directory, link);
      const page = read(source);
      const item = { text: /^# (.*)/m.exec(page)?.[1].replaceAll("`", ""), link: `/${placeOf(source)}` };
      return source === REFERENCE ? [item, ...itemsOf(page, path.dirname(source))] : [item];
    });
  }

  const sections = read("docs/README.md").split(/^## /m).slice(1);
  return sections.map((section, number) => ({
    text: section.split("\n")[0],
    collapsed: number >= OPEN_SECTIONS,
    items: itemsOf(section, "docs"),
  }));
}
