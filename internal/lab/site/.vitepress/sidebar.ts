import { readFileSync } from "node:fs";
import { posix as path } from "node:path";
import type { DefaultTheme } from "vitepress";
import { placeOf } from "./pages";

const OPEN_SECTIONS = 3;

/** Returns the sections of the manual's index. */
export function sidebarOf(root: string): DefaultTheme.SidebarItem[] {
  const read = (source: string): string => readFileSync(path.join(root, source), "utf8");

  function itemsOf(section: string): DefaultTheme.SidebarItem[] {
    return [...section.matchAll(/\]\(([^)#]+\.md)\)/g)].map(([, link]) => {
      const source = path.join("docs", link);
      return { text: /^# (.*)/m.exec(read(source))?.[1].replaceAll("`", ""), link: `/${placeOf(source)}` };
    });
  }

  const sections = read("docs/README.md").split(/^## /m).slice(1);
  return sections.map((section, number) => ({
    text: section.split("\n")[0],
    collapsed: number >= OPEN_SECTIONS,
    items: itemsOf(section),
  }));
}
