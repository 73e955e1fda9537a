// The protobuf library builds a message by assigning to computed names. After 16 of those, V8 turns the object into
// a hash table, unless it already knows the shape that results. Building such a table is much of a short task's cost.

import { create, type DescMessage } from "@bufbuild/protobuf";

/** V8 forgets a shape that no object has. */
const specimens = new Map<DescMessage, object>();

/** Makes messages of a wide type cheaper to parse and to read. It has no other effect. */
export function keepShape(schema: DescMessage): void {
  if (specimens.has(schema)) return;
  const fields = Object.getOwnPropertyDescriptors(create(schema));
  specimens.set(schema, Object.defineProperties({ $typeName: schema.typeName }, fields));
}
