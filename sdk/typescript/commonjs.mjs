// Copies the built modules to dist/cjs as CommonJS, for loaders whose `require` can't load an ES module, such as Jest's.

import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { basename, dirname, posix } from "node:path";
import { build, transform } from "esbuild";

const OWN_URL = 'const importMetaUrl = require("node:url").pathToFileURL(__filename).href;';
/**
 * These libraries come only as ES modules, so they get a copy too. Each has the name of its copy, and the
 * exports that the SDK uses. vendor-licenses.txt must cover them.
 */
const ESM_ONLY = [
  { library: "uuid", copy: "vendor/uuid.js", names: "v4, v7" },
  { library: "@noble/hashes/sha2.js", copy: "vendor/sha2.js", names: "sha256" },
];

// Not the files of dist, which may still have those that join.mjs wrote last time.
const modules = readdirSync("src", { recursive: true })
  .filter((name) => name.endsWith(".ts"))
  .map((name) => name.replace(/ts$/, "js"));

rmSync("dist/cjs", { recursive: true, force: true });
for (const { library, copy, names } of ESM_ONLY) {
  await build({
    stdin: { contents: `export { ${names} } from "${library}";`, resolveDir: "." },
    outfile: `dist/cjs/${copy}`,
    bundle: true,
    format: "cjs",
    platform: "node",
    banner: { js: `/*! Parts of ${library}. License: MIT; see ../../vendor/LICENSES.txt. */` },
  });
}
for (const file of modules) {
  let source = readFileSync(`dist/${file}`, "utf8");
  for (const { library, copy } of ESM_ONLY)
    source = source.replaceAll(`from "${library}"`, `from "./${posix.relative(dirname(file), copy)}"`);
  const { code } = await transform(source, {
    format: "cjs",
    platform: "node",
    define: { "import.meta.url": "importMetaUrl" },
    banner: `"use strict";${source.includes("import.meta.url") ? OWN_URL : ""}`,
  });
  mkdirSync(dirname(`dist/cjs/${file}`), { recursive: true });
  writeFileSync(`dist/cjs/${file}`, code);
}
writeFileSync("dist/cjs/package.json", '{ "type": "commonjs", "sideEffects": false }\n');

// The types are those of the ES modules: copies of a class with private members would be two types.
for (const { types } of Object.values(JSON.parse(readFileSync("package.json", "utf8")).exports)) {
  const original = `../${basename(types.default, ".d.ts")}.js`;
  writeFileSync(
    types.require,
    `// @ts-ignore -- only types cross from an ES module\nexport * from "${original}";\n`,
  );
}
