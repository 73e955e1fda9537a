// What an import costs, in Node and in a user's bundle; see join.mjs.

import { createRequire } from "node:module";
import { build } from "esbuild";
import { expect, test } from "vitest";
import { node } from "./setup.js";

test.each(["@reparto/sdk", "@reparto/sdk/node"])("%s loads few files", async (entry) => {
  const program = `
    import { Session } from "node:inspector";
    import "${entry}";
    let files = 0;
    const session = new Session();
    session.connect();
    session.on("Debugger.scriptParsed", ({ params }) => (files += params.url.startsWith("file:")));
    session.post("Debugger.enable");
    process.stdout.write(String(files));`;
  const { ended, output } = node("--input-type=module", "-e", program);
  expect(await ended, output()).toBe(0);
  expect(Number(output())).toBeGreaterThan(1);
  expect(Number(output())).toBeLessThan(75);
});

test.each([
  ["defineFunction", "index", "reparto.v1"],
  ["createClient", "node", "node:child_process"],
])("a bundle with only %s of %s lacks %s", async (name, entry, unused) => {
  const bundle = async (names: string) => {
    const stdin = { contents: `export ${names} from "./dist/${entry}.js"`, resolveDir: "." };
    const options = { stdin, bundle: true, minify: true, platform: "node", format: "esm" } as const;
    return (await build({ ...options, write: false })).outputFiles[0]!.text;
  };
  expect((await bundle("*")).includes(unused)).toBe(true);
  expect((await bundle(`{ ${name} }`)).includes(unused)).toBe(false);
});

test.each(["index", "node", "testing", "otel", "ai", "connect", "grpc-js"])(
  "%s exports what its source does, by the same names",
  async (entry) => {
    const namesIn = (module: Record<string, { name?: string }>) =>
      Object.fromEntries(Object.entries(module).map(([key, value]) => [key, value.name]));
    const joined = await import(`../dist/${entry}.js`);
    const separate = createRequire(import.meta.url)(`../dist/cjs/${entry}.js`);
    expect(namesIn(joined)).toEqual(namesIn(separate));
  },
);
