import { inBrowser, onContentUpdated, type Theme } from "vitepress";
import DefaultTheme from "vitepress/theme";
import "../search-terms";
import { rememberLanguage, showLanguage } from "./language";

export default {
  extends: DefaultTheme,
  setup(): void {
    if (!inBrowser) return;
    window.addEventListener("change", rememberLanguage);
    onContentUpdated(showLanguage);
  },
} satisfies Theme;
