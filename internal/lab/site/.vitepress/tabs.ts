// In the repository, code in several languages is a series of blocks, each below a paragraph such as **Go**.
const LABELLED_BLOCK = /^\*\*([\w .-]+)\*\*\n+```(\w+).*\n((?:(?!```).*\n)*```\n+)/gm;
const SERIES = new RegExp(`(?:${LABELLED_BLOCK.source}){2,}`, "gm");

/** Turns each such series into tabs. */
export function withTabs(page: string): string {
  return page.replace(SERIES, (series) => {
    return `::: code-group\n\n${series.replace(LABELLED_BLOCK, "```$2 [$1]\n$3")}:::\n\n`;
  });
}
