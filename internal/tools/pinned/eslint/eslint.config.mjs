// Run by .ci/lint on new files, from the top of the repository.
// An exception stands above its line:  // eslint-disable-next-line RULE -- why
import js from "@eslint/js";
import { defineConfig } from "eslint/config";
import globals from "globals";
import ts from "typescript-eslint";

const inBrowsers = [
  "internal/border/console/**",
  "internal/lab/browser/**",
  "sdk/typescript/examples/browser/**",
];

export default defineConfig(
  { ignores: ["sdk/typescript/src/gen/"] },
  { linterOptions: { reportUnusedDisableDirectives: "error" } },
  js.configs.recommended,
  { files: inBrowsers, languageOptions: { globals: globals.browser } },
  { ignores: inBrowsers, languageOptions: { globals: globals.node } },
  {
    files: ["**/*.{ts,mts,cts}"],
    extends: [ts.configs.recommended],
    languageOptions: { parserOptions: { projectService: true, tsconfigRootDir: process.cwd() } },
    rules: {
      // A rejection that nothing handles ends the user's process.
      "@typescript-eslint/no-floating-promises": "error",
      "@typescript-eslint/no-misused-promises": "error",
      // A new reason or state must not fall through a switch unnoticed.
      "@typescript-eslint/switch-exhaustiveness-check": ["error", { considerDefaultExhaustiveForUnions: true }],
      // tsc reports these, and knows that _ marks one as unused.
      "@typescript-eslint/no-unused-vars": "off",
    },
  },
);
