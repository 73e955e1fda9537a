// The index and the browser must reduce words in the same way. VitePress sends functions of its configuration to the
// browser as text, without their imports, so both sides import this module and call it through a global.
import { stemmer } from "stemmer";

// People type whole questions.
const FILLERS = new Set(
  `a an and are as be can do does for from how i if in is it its me my of on or s should so t that the there this to
  way what when which why with you your
  also any avoid best possible practice programmatically properly recommended use using`.split(/\s+/),
);

// Other products have other words for the same thing. The first word of a line stands for the whole line.
const SYNONYMS = [
  "job task",
  "step activity",
  "child children subtask",
  "worker consumer",
  "handler processor",
  "argument args kwargs parameter params",
  "cron crontab periodic recurring repeatable",
  "cancel revoke abort",
  "delete remove",
  "inside within",
  "finish complete",
  "fail failure",
  "several multiple",
  "maximum max",
  "postgresql postgres",
  "database db",
  "kubernetes k8s",
  "deduplicate dedup dedupe",
  "configuration config",
  "console ui gui dashboard flower",
  "sso oidc openid",
  "middleware interceptor",
  "join chord",
  "graph dag canvas flow",
  "chain pipeline",
  "delay countdown eta",
  "reschedule promote",
  "snooze requeue postpone",
  "purge obliterate",
  "stack traceback stacktrace",
  "unique singleton",
  "process prefork",
  "client producer",
];

// Synonyms of several words, each with what stands for it.
const PHRASES: [RegExp, string][] = [
  [/continue[- _]?as[- _]?new/gi, "begin again"],
  [/single sign[- ]?on/gi, "$& sso"],
];

// The stemmer would confuse the words that begin like this with "active", "consume", "custom", "period" and "repeat".
const OWN_STEMS = ["activit", "consumer", "customer", "periodic", "repeatable"];

function stemOf(word: string): string {
  return OWN_STEMS.find((stem) => word.startsWith(stem)) ?? stemmer(word);
}

const commonStems = new Map(
  SYNONYMS.flatMap((line) => {
    const stems = line.split(" ").map(stemOf);
    return stems.map((stem) => [stem, stems[0]] as const);
  }),
);

function termOf(word: string): string {
  const stem = stemOf(word);
  return commonStems.get(stem) ?? stem;
}

/** Returns the terms for one word. "maxAttempts" is found by that name, and by "max_attempts" and "attempt". */
function termsOf(word: string): string[] {
  const parts = new Set([word, ...word.split(/(?<=[a-z])(?=[A-Z])/)].map((part) => part.toLowerCase()));
  return [...parts].filter((part) => part && !FILLERS.has(part)).map(termOf);
}

function wordsOf(text: string): string[] {
  const replaced = PHRASES.reduce((result, [phrase, words]) => result.replace(phrase, words), text);
  return replaced.split(/&\w+;|[^\p{L}\p{N}]+/u);
}

declare global {
  var searchWordsOf: typeof wordsOf;
  var searchTermsOf: typeof termsOf;
}
globalThis.searchWordsOf = wordsOf;
globalThis.searchTermsOf = termsOf;
