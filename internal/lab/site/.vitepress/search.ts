import type { DefaultTheme } from "vitepress";
import "./search-terms";

const NOT_FOR_USERS = /^(internals\/|repository\/(?!SECURITY)|index\.md)/;

export const search: DefaultTheme.LocalSearchOptions = {
  detailedView: true,
  _render: (source, env, markdown) => (NOT_FOR_USERS.test(env.relativePath) ? "" : markdown.render(source, env)),
  miniSearch: {
    options: {
      tokenize: (text) => globalThis.searchWordsOf(text),
      processTerm: (word) => globalThis.searchTermsOf(word),
    },
    searchOptions: {
      prefix: (_term, position, terms) => position === terms.length - 1,
      fuzzy: (term) => (term.length > 5 ? 1 : false),
      weights: { fuzzy: 0.1, prefix: 0.1 },
      boost: { title: 4, titles: 2, text: 2 },
      // A guide answers most questions, and links to the appendix for the rest.
      boostDocument: (id: string) => {
        if (/\/(upgrading|benchmarks)\./.test(id)) return 0.3;
        // These guides cover the same subjects for one kind of client. Their readers add that client's name.
        if (/\/guides\/(amqp|chat|django|exec|http|services|text-protocol)\./.test(id)) return 0.7;
        return id.includes("/reference/") ? 0.5 : 1;
      },
    },
  },
};
