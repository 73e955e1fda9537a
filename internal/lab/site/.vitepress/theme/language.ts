// A reader chooses a language once, and all tabs on all pages follow.
const KEY = "reparto-language";
const LANGUAGES = ["Go", "Python", "TypeScript"];

const labelOf = (tab: HTMLInputElement): string => tab.labels?.[0]?.textContent ?? "";

export function rememberLanguage({ target }: Event): void {
  if (!(target instanceof HTMLInputElement) || !LANGUAGES.includes(labelOf(target))) return;
  localStorage.setItem(KEY, labelOf(target));
  const top = (): number => target.parentElement!.getBoundingClientRect().top;
  const before = top();
  showLanguage();
  window.scrollBy(0, top() - before); // the blocks above have changed their heights
}

export function showLanguage(): void {
  for (const group of document.querySelectorAll(".vp-code-group")) {
    const tabs = [...group.querySelectorAll("input")];
    const chosen = tabs.findIndex((tab) => labelOf(tab) === localStorage.getItem(KEY));
    if (chosen < 0) continue;
    tabs[chosen].checked = true;
    group.querySelectorAll(".blocks > div").forEach((block, i) => block.classList.toggle("active", i === chosen));
  }
}
