import { execFile } from "node:child_process";
import { cpSync, mkdirSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { dirname, resolve } from "node:path";
import { promisify } from "node:util";
import { expect, test } from "vitest";
import { directory } from "./setup.js";

const run = promisify(execFile);

test("npm pack holds the built code and nothing else, and that works with its dependencies alone", async () => {
  // A copy without scripts: `prepare` would rewrite dist/ while other tests load it.
  const source = directory();
  const manifest = JSON.parse(readFileSync("package.json", "utf8"));
  cpSync(".", source, { recursive: true, filter: (path) => !path.includes("node_modules") });
  writeFileSync(`${source}/package.json`, JSON.stringify({ ...manifest, scripts: {} }));
  const archive = (await run("npm", ["pack", "--silent"], { cwd: source })).stdout.trim();

  const cwd = directory();
  const installed = `${cwd}/node_modules/@reparto/sdk`;
  mkdirSync(installed, { recursive: true });
  const { stdout } = await run("tar", [
    "xvzf",
    `${source}/${archive}`,
    "--strip-components=1",
    "-C",
    installed,
  ]);
  const built = readdirSync("src", { recursive: true, encoding: "utf8" })
    .filter((file) => file.endsWith(".ts"))
    .flatMap((file) => ["dist/%.d.ts", "dist/cjs/%.js"].map((form) => form.replace("%", file.slice(0, -3))));
  const packed = stdout.replaceAll("package/", "").trim().split("\n");
  const cjsTypes = ["index", "node", "testing", "otel", "ai", "connect", "grpc-js"].map(
    (entry) => `dist/cjs/${entry}.d.ts`,
  );
  // The imports below show that the joined modules are complete.
  const isJoined = (file: string) => /^dist\/(?!cjs\/).*\.js$/.test(file);
  expect(packed.filter((file) => !isJoined(file)).sort()).toEqual(
    [
      "CHANGELOG.md",
      "README.md",
      "package.json",
      "dist/cjs/package.json",
      "dist/cjs/vendor/sha2.js",
      "dist/cjs/vendor/uuid.js",
      "dist/vendor/LICENSES.txt",
      ...cjsTypes,
      ...built,
    ].sort(),
  );

  function link(name: string) {
    mkdirSync(dirname(`${cwd}/node_modules/${name}`), { recursive: true });
    symlinkSync(resolve("node_modules", name), `${cwd}/node_modules/${name}`);
  }
  for (const name of [...Object.keys(manifest.dependencies), "@types/node"]) link(name);
  const imports = (paths: string[]) => paths.map((path) => `import "@reparto/sdk${path.slice(1)}";`).join("");
  const withPeers = ["./otel", "./grpc-js"];
  writeFileSync(
    `${cwd}/main.mjs`,
    imports(Object.keys(manifest.exports).filter((path) => !withPeers.includes(path))),
  );
  await run(process.execPath, ["main.mjs"], { cwd });
  Object.keys(manifest.peerDependencies).forEach(link);
  writeFileSync(`${cwd}/main.mjs`, imports(withPeers));
  await run(process.execPath, ["main.mjs"], { cwd });

  // Each TypeScript block of the README and the reference compiles against the packed types.
  const pages = ["README.md", "../../docs/reference/typescript.md"].map((name) => readFileSync(name, "utf8"));
  const blocks = [...pages.join().matchAll(/```ts\n(.*?)```/gs)].map(([, code], i) => {
    writeFileSync(`${cwd}/readme${i}.mts`, `${code}\nexport {};`);
    return `readme${i}.mts`;
  });
  writeFileSync(
    `${cwd}/globals.d.ts`,
    'declare const client: import("@reparto/sdk").Client, worker: import("@reparto/sdk/node").Worker;',
  );
  const flags = [
    "--noEmit",
    "--strict",
    "--skipLibCheck",
    "--module",
    "nodenext",
    "--target",
    "esnext",
    "--types",
    "node",
  ];
  await run(resolve("node_modules/.bin/tsc"), [...flags, "globals.d.ts", ...blocks], { cwd });
});
