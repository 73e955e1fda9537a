// Tells the field names that a schema declares from keys that are data, such as the mail addresses in a
// `z.record`. The Standard Schema interface has no way to ask, so this file knows the layouts of libraries.

/** The properties that lead from a schema to its parts. */
const LINKS = [
  ...["def", "innerType", "element", "valueType", "options", "items", "in", "out", "left", "right"], // Zod 4
  ...["_def", "_cached", "type", "schema"], // Zod 3
  ...["required", "optional", "index", "sequence", "value", "branches"], // ArkType
];

/** Returns the field names anywhere in a schema; none for an unknown library. It runs none of the user's code. */
export function fieldNamesOf(schema: unknown): Set<string> {
  const names = new Set<string>();
  const arkTypeLayout = typeof schema === "function" && "json" in schema ? schema.json : undefined;
  const parts = new Set([schema, arkTypeLayout]); // the loop also visits those that it adds
  for (const part of parts) {
    const shape = dataAt(part, "shape");
    for (const name of Object.keys(shape ?? {})) {
      names.add(name);
      parts.add(dataAt(shape, name));
    }
    const arkTypeKey = dataAt(part, "key");
    if (typeof arkTypeKey === "string") names.add(arkTypeKey);
    for (const link of Array.isArray(part) ? Object.keys(part) : LINKS) parts.add(dataAt(part, link));
  }
  return names;
}

/** Reads a property unless it is a getter, which in a recursive shape is the user's. */
function dataAt(owner: unknown, key: string): unknown {
  return Object.getOwnPropertyDescriptor(owner ?? {}, key)?.value;
}
