// Prints the generated part of docs/reference/typescript.md, given the directory of the SDK.
//
// It follows the exported functions and classes to the types that programs pass; `hasOptions` says which of those it
// lists. After the options comes each section of an export's doc comment that has a heading.

import { globSync, readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { resolve } from "node:path";

/** @import { Node, Symbol } from "../surface/sdks/node_modules/typescript" */

// The SDK's own compiler has no stable API, so this takes the one that .ci/surface uses.
const ts = createRequire(new URL("../surface/sdks/", import.meta.url))("typescript");
const root = resolve(process.argv[2]);
const sources = globSync("src/**/*.ts", { cwd: root, exclude: ["src/gen/**"] });
const program = ts.createProgram(
  sources.map((file) => resolve(root, file)),
  { module: ts.ModuleKind.NodeNext, noLib: true, noResolve: true, types: [] },
);
const checker = program.getTypeChecker();

/** @type {Map<Node, string>} Each exported declaration, with its first entry point. */
const exported = new Map();
/** @type {Set<Node>} */
const passed = new Set();
/** @type {Set<Node>} */
const returned = new Set();

/** @type {(symbol: Symbol | undefined) => Node[]} */
function declarationsOf(symbol) {
  const target = symbol && symbol.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(symbol) : symbol;
  return target?.declarations ?? [];
}

/** @type {(node: Node) => string} Returns the doc comment, with each paragraph and each item on one line. */
function docOf(node) {
  const text = (node.jsDoc?.at(-1)?.getText() ?? "").replace(/^\/\*\*|\*\/$/g, "").replace(/^ +\* ?/gm, "");
  const unwrapped = text.trim().replace(/(```.*?```)|(?<!\n)\n(?!\n|- |\|) */gs, (_, code) => code ?? " ");
  return unwrapped.replace(/\{@link (\S+)\}/g, "`$1`");
}

/** @type {(node: Node) => boolean} */
function isHidden(node) {
  const isPrivate = ts.isClassElement(node) && ts.getCombinedModifierFlags(node) & ts.ModifierFlags.Private;
  const isBehindOverloads = ts.isFunctionDeclaration(node) && checker.isImplementationOfOverload(node);
  return isPrivate || isBehindOverloads || node.name?.getText().startsWith("#") || docOf(node).includes("@internal");
}

/**
 * Marks the types in a node as passed or as returned. The parameters of a function travel in the opposite direction.
 * @type {(node: Node, isPassed: boolean) => void}
 */
function follow(node, isPassed) {
  const marked = isPassed ? passed : returned;
  if (marked.has(node) || ts.isBlock(node) || isHidden(node)) return;
  marked.add(node);
  if (ts.isTypeReferenceNode(node) || ts.isExpressionWithTypeArguments(node))
    for (const target of declarationsOf(checker.getSymbolAtLocation(node.typeName ?? node.expression)))
      follow(target, isPassed && !ts.isClassDeclaration(target));
  ts.forEachChild(node, (child) => {
    if (child !== node.initializer) follow(child, isPassed !== ts.isParameter(node));
  });
}

/** @type {(node: Node) => boolean} Says whether a type that programs pass is one of options. */
function hasOptions(node) {
  const optional = (node.members ?? []).filter((each) => ts.isPropertySignature(each) && each.questionToken);
  if (ts.isTypeLiteralNode(node)) {
    const { parent } = node;
    const isArgument = ts.isParameter(parent) && !ts.isFunctionTypeNode(parent.parent);
    const mayBeLeftOut = isArgument && checker.isOptionalParameter(parent);
    return optional.length > 0 && (ts.isIntersectionTypeNode(parent) || mayBeLeftOut);
  }
  if (!ts.isInterfaceDeclaration(node) && !ts.isTypeAliasDeclaration(node)) return false;
  const isFilledIn = optional.some((each) => !(ts.getCombinedModifierFlags(each) & ts.ModifierFlags.Readonly));
  return node.name.text.endsWith("Options") || (exported.has(node) && isFilledIn);
}

/** @type {(node: Node) => Node} Returns the type, function or method after which a type of options is named. */
function ownerOf(node) {
  return ts.findAncestor(node, (each) => !!each.name && !ts.isParameter(each));
}

/** @type {(node: Node) => Node[]} Returns the types that make up a type of options, also the type itself. */
function partsOf(node) {
  if (ts.isInterfaceDeclaration(node)) return [node, ...(node.heritageClauses?.[0].types ?? [])];
  const whole = ts.isTypeAliasDeclaration(node) ? node.type : node.parent;
  if (ts.isIntersectionTypeNode(whole)) return [...whole.types];
  return [node.type ?? node];
}

/** @type {(node: Node) => boolean} Says whether a part is a conditional type, which only constrains the options. */
function isConstraint(node) {
  return !!(checker.getTypeAtLocation(node).flags & ts.TypeFlags.Conditional);
}

/** @type {(node: Node) => string} */
function code(node) {
  const text = node.getText().replace(/\s+/g, " ").replace(/(?<=<) | (?=>)/g, "");
  return text.includes("`") ? "`` " + text + " ``" : "`" + text + "`";
}

/** @type {(heading: string, nodes: Node[]) => void} Prints a type, or the options of all overloads of a function. */
function printSection(heading, nodes) {
  const owner = ownerOf(nodes[0]);
  const isType = ts.isInterfaceDeclaration(owner) || ts.isTypeAliasDeclaration(owner);
  const parts = nodes.flatMap(partsOf);
  const bases = [...new Set(parts.filter((part) => !part.members && !isConstraint(part)).map(code))];
  const introduction = [isType && docOf(owner), bases.length && `It has the options of ${bases.join(" and ")}.`];
  const properties = parts.flatMap((part) => part.members ?? []).filter(ts.isPropertySignature);
  const items = [];
  for (const [name, declarations] of Map.groupBy(properties, (each) => each.name.getText())) {
    const described = declarations.find(docOf);
    if (!described) {
      console.error(`${heading}: ${name} has no description: write its doc comment`);
      process.exitCode = 1;
    } else if (!isHidden(described)) {
      const isRequired = isType && !described.questionToken; // a function may have an overload without it
      const label = `**\`${name}\`** ${code(described.type)}${isRequired ? ", required" : ""}`;
      items.push(`- ${label}: ${docOf(described).replace(/\n(?=.)/g, "\n  ")}`);
    }
  }
  console.log(`\n${[`## ${heading}`, ...introduction, items.join("\n")].filter(Boolean).join("\n\n")}`);
}

for (const [path, to] of Object.entries(JSON.parse(readFileSync(`${root}/package.json`, "utf8")).exports)) {
  const file = program.getSourceFile(resolve(root, to.default.replace("dist/", "src/").replace(/\.js$/, ".ts")));
  for (const node of checker.getExportsOfModule(checker.getSymbolAtLocation(file)).flatMap(declarationsOf)) {
    if (!exported.has(node)) exported.set(node, `sdk${path.slice(1)}`);
    if (!ts.isInterfaceDeclaration(node) && !ts.isTypeAliasDeclaration(node)) follow(node, false);
  }
}

const types = [...passed].filter(hasOptions);
const sections = Map.groupBy(types, (node) => {
  const name = ownerOf(node).name.text;
  const hasNamesake = node.name && types.some((other) => other !== node && other.name?.text === name);
  return hasNamesake ? `${name} of ${exported.get(node)}` : name;
});
for (const heading of [...sections.keys()].sort(new Intl.Collator("en").compare))
  printSection(heading, sections.get(heading));

for (const node of [...exported.keys()].flatMap((each) => [each, ...(each.members ?? [])])) {
  const [topics] = docOf(node).match(/^## .*/ms) ?? [];
  if (topics && !types.includes(node)) console.log(`\n${topics}`);
}
