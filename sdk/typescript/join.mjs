// Joins the built ES modules into a few files, with the parts of Connect and protobuf that they use. Node takes longer
// to find and link a small module than to run it (ADR 65).

import { copyFileSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { isAbsolute, resolve } from "node:path";
import { fileURLToPath } from "node:url";
import { rollup } from "rollup";

/** These modules start others by a relative path, or are started so. They must stay where they are. */
const FIXED = ["worker/stream", "worker/relay", "worker/processes/child", "worker/processes/main"];
/** These modules get files of their own, so that a user's bundler can take one without the others. */
const APART = [
  "chat/transport",
  "client/outbox",
  "content",
  "limits/limits",
  "schedules/schedules",
  "worker/worker",
];
/** These libraries have the same code on every platform. vendor-licenses.txt must cover them. */
const VENDORED = [
  "@bufbuild/protobuf",
  "@connectrpc/connect",
  "@connectrpc/connect-node",
  "@connectrpc/connect-web",
];

const manifestOf = (directory) => JSON.parse(readFileSync(`${directory}/package.json`, "utf8"));

function libraryOf(file) {
  return VENDORED.find((name) => file.replaceAll("\\", "/").includes(`/node_modules/${name}/`));
}

const layout = {
  name: "layout",
  buildStart() {
    for (const name of [...FIXED, ...APART]) {
      const fileName = `${name}.js`;
      this.emitFile({
        type: "chunk",
        id: resolve("dist", fileName),
        fileName,
        preserveSignature: "allow-extension",
      });
    }
  },
  resolveId(id, importer) {
    if (id.startsWith(".") || isAbsolute(id)) return null;
    if (importer === resolve("dist/connect.js")) return { id, external: true }; // see src/connect.ts
    const isVendored = VENDORED.some((name) => `${id}/`.startsWith(`${name}/`));
    return isVendored ? fileURLToPath(import.meta.resolve(id)) : { id, external: true };
  },
};

function banner({ moduleIds: [first = ""] }) {
  const library = libraryOf(first);
  if (!library) return "";
  // If the SDK lies inside a project, npm installs the libraries into that project's node_modules.
  const project = first.slice(0, first.lastIndexOf("node_modules"));
  const { version, license } = manifestOf(resolve(project, "node_modules", library));
  return `/*! Parts of ${library} ${version}, joined into one file. License: ${license}; see LICENSES.txt. */`;
}

const build = await rollup({
  input: Object.values(manifestOf(".").exports).map((entry) => entry.default),
  plugins: [layout],
  treeshake: { moduleSideEffects: false },
  onwarn(warning, warn) {
    if (!libraryOf(warning.id ?? warning.ids?.[0] ?? "")) warn(warning);
  },
});
for (const file of readdirSync("dist", { recursive: true }))
  if (file.endsWith(".js") && !file.startsWith("cjs")) rmSync(`dist/${file}`);
await build.write({
  dir: "dist",
  manualChunks: (id) => libraryOf(id)?.replace(/^@\w+/, "vendor"),
  chunkFileNames: ({ name }) => (name.startsWith("vendor/") ? "[name].js" : "joined/[name].js"),
  banner,
  hoistTransitiveImports: false,
  minifyInternalExports: false,
});
await build.close();
copyFileSync("vendor-licenses.txt", "dist/vendor/LICENSES.txt");
