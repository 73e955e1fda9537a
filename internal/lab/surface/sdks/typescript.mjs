// @ts-check
// Prints the public API of the SDK in a directory, as facts for the command surface. The SDK's own
// compiler has no stable API, so this script has another one.

import { readFileSync } from "node:fs";
import { resolve } from "node:path";
import ts from "typescript";

const root = resolve(process.argv[2] ?? ".");
/** @type {{ exports: Record<string, { default: string }> }} */
const manifest = JSON.parse(readFileSync(`${root}/package.json`, "utf8"));
const entries = Object.entries(manifest.exports).map(([name, to]) => ({
  name: `sdk${name.slice(1)}`,
  file: resolve(root, to.default.replace("dist/", "src/").replace(/\.js$/, ".ts")),
}));
const program = ts.createProgram(
  entries.map((entry) => entry.file),
  {
    strict: true,
    target: ts.ScriptTarget.ESNext,
    module: ts.ModuleKind.NodeNext,
    typeRoots: [`${root}/node_modules/@types`],
    types: ["node"],
  },
);
const checker = program.getTypeChecker();
/** @type {Set<string>} */
const facts = new Set();

/** @param {ts.Symbol | undefined} symbol */
function isOwn(symbol) {
  const file = symbol?.declarations?.[0]?.getSourceFile().fileName ?? "";
  return file.startsWith(`${root}/src/`) && !file.startsWith(`${root}/src/gen/`);
}

/**
 * The SDK describes the values of `Temporal` by their fields, which no user writes.
 * @param {ts.Symbol} symbol
 */
function isTemporal(symbol) {
  return symbol.name.startsWith("Temporal");
}

/** @param {ts.Symbol} member */
function isPublic(member) {
  const declaration = member.declarations?.[0];
  const flags = declaration ? ts.getCombinedModifierFlags(declaration) : 0;
  const internal = member.getJsDocTags().some((tag) => tag.name === "internal");
  return isOwn(member) && !internal && !member.name.startsWith("#") && !(flags & ts.ModifierFlags.Private);
}

/**
 * Records a type by its structure, so that it may get another name. Classes, and the types of other
 * packages, are recorded by name.
 * @param {string} path
 * @param {ts.Type} type
 * @param {boolean | undefined} input whether users provide the value; undefined if that is unknown
 * @param {ts.Type[]} outer the types that contain this one
 */
function describe(path, type, input, outer) {
  facts.add(path);
  // NoInfer<T> takes the same values as T.
  if (type.flags & ts.TypeFlags.Substitution) type = /** @type {ts.SubstitutionType} */ (type).baseType;
  const members = type.isUnion() ? type.types : [type];
  const shapes = members.filter((member) => member.flags & (ts.TypeFlags.Object | ts.TypeFlags.Intersection));
  for (const member of members) {
    const symbol = member.getSymbol();
    if (member.flags & (ts.TypeFlags.Undefined | ts.TypeFlags.Null) && input === false) {
      facts.add(`! ${path} needs a check for ${checker.typeToString(member)}`);
    } else if (member.isTypeParameter()) {
      facts.add(`${path} is generic`);
    } else if (!shapes.includes(member)) {
      facts.add(`${path} may be ${checker.typeToString(member)}`);
    } else if (
      symbol &&
      !symbol.name.startsWith("__") &&
      (!isOwn(symbol) || symbol.flags & ts.SymbolFlags.Class || isTemporal(symbol))
    ) {
      facts.add(`${path} may be ${symbol.name}`);
      const parameters = checker.getTypeArguments(/** @type {ts.TypeReference} */ (member));
      if (/^(Promise|(Readonly)?Array$|(Async)?(Iterable|Generator))/.test(symbol.name) && parameters[0]) {
        describe(`${path}<>`, parameters[0], input, outer);
      }
    } else {
      describeMembers(path, member, input, outer, input === true && shapes.length === 1);
    }
  }
}

/**
 * @param {string} path
 * @param {ts.Type} type
 * @param {boolean | undefined} input
 * @param {ts.Type[]} outer
 * @param {boolean} demands whether users must provide the members that are not optional
 */
function describeMembers(path, type, input, outer, demands) {
  if (outer.includes(type) || outer.length > 8) return;
  outer = [...outer, type];
  for (const member of checker.getPropertiesOfType(type).filter(isPublic)) {
    const name = member.name.replace(/^__(@\w+)@\d+$/, "$1");
    if (demands && !(member.flags & ts.SymbolFlags.Optional)) facts.add(`! ${path} needs ${name}`);
    describe(`${path}.${name}`, checker.getTypeOfSymbol(member), input, outer);
  }
  for (const index of checker.getIndexInfosOfType(type)) describe(`${path}[]`, index.type, input, outer);
  describeCalls(path, type.getCallSignatures(), input ?? false, outer);
  const constructors = type.getConstructSignatures();
  const open = constructors.filter((c) => !c.getJsDocTags().some((tag) => tag.name === "internal"));
  describeCalls(`new ${path}`, open, false, outer);
}

/**
 * @param {string} path
 * @param {readonly ts.Signature[]} overloads
 * @param {boolean} input whether users provide the function, and the SDK calls it
 * @param {ts.Type[]} outer
 */
function describeCalls(path, overloads, input, outer) {
  if (overloads.length === 0) return;
  facts.add(path);
  const counts = overloads.map((overload) => {
    overload.parameters.forEach((p, i) =>
      describe(`${path}(${i})`, checker.getTypeOfSymbol(p), !input, outer),
    );
    describe(`${path}()`, overload.getReturnType(), input, outer);
    const declared = overload.declaration?.parameters ?? [];
    return declared.filter((p) => ts.isParameter(p) && !p.dotDotDotToken && !checker.isOptionalParameter(p))
      .length;
  });
  for (let i = 0; !input && i < Math.min(...counts); i++) facts.add(`! ${path} needs argument ${i}`);
  if (!input) dropDemandsOfVariants(path, overloads);
}

/**
 * An overload may be a variant of another one, which the caller selects with an extra option. The function does not
 * need that option, since the other overload takes the calls without it.
 * @param {string} path
 * @param {readonly ts.Signature[]} overloads
 */
function dropDemandsOfVariants(path, overloads) {
  const all = overloads.map(({ parameters }) => parameters.map((p) => checker.getTypeOfSymbol(p)));
  /** @param {ts.Type} type */
  const namesOf = (type) => checker.getPropertiesOfType(type.getNonNullableType()).map(({ name }) => name);
  for (const variant of all) {
    const last = variant.length - 1;
    for (const other of all.filter((each) => each !== variant && each.length === variant.length)) {
      const [options, plain] = [variant[last], other[last]];
      const differsBefore = other.slice(0, last).some((type, i) => type !== variant[i]);
      if (!options || !plain || differsBefore) continue;
      const extra = namesOf(options).filter((name) => !namesOf(plain).includes(name));
      if (extra.length === 1) facts.delete(`! ${path}(${last}) needs ${extra[0]}`);
    }
  }
}

for (const { name, file } of entries) {
  const source = program.getSourceFile(file);
  const module = source && checker.getSymbolAtLocation(source);
  if (!module) throw new Error(`${file} is no module`);
  for (const exported of checker.getExportsOfModule(module)) {
    const symbol = exported.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(exported) : exported;
    const path = `${name} ${exported.name}`;
    facts.add(path);
    if (symbol.flags & ts.SymbolFlags.Class) {
      const instance = checker.getDeclaredTypeOfSymbol(symbol);
      describeMembers(path, instance, false, [], false);
      for (let base = instance.getBaseTypes()?.[0]; base; base = base.getBaseTypes()?.[0]) {
        facts.add(`${path} extends ${base.getSymbol()?.name}`);
      }
    } else if (symbol.flags & ts.SymbolFlags.Type) {
      describe(path, checker.getDeclaredTypeOfSymbol(symbol), undefined, []);
    }
    const typeOnly = exported.declarations?.some(ts.isTypeOnlyImportOrExportDeclaration);
    if (symbol.flags & ts.SymbolFlags.Value && !typeOnly) {
      facts.add(`${path} value`);
      describeMembers(`${path} value`, checker.getTypeOfSymbol(symbol), false, [], false);
    }
  }
}
console.log([...facts].sort().join("\n"));
