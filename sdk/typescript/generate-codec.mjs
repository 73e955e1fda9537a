// node generate-codec.mjs DESCRIPTOR_SET
// Prints src/gen/codec.ts, as internal/lab/tools/wiregen does for Go. src/codec has the code that it calls.

import { readFileSync } from "node:fs";
import { createFileRegistry, fromBinary, ScalarType } from "@bufbuild/protobuf";
import { WireType } from "@bufbuild/protobuf/wire";
import { FeatureSet_FieldPresence, FileDescriptorSetSchema } from "@bufbuild/protobuf/wkt";

// The messages that each task, step or item of output needs. The library handles all others, also inside these.
const READ = `WorkResponse AssignTask Saved Step Input OutputAck EnqueueResponse Enqueued SubmitStreamResponse
  StreamOutcome WatchTasksResponse WaitTaskResponse RunTaskResponse Task Attempt Timestamp`.split(/\s+/);
const WRITTEN =
  `WorkRequest TaskResult Save Child Step Output OutputItem EnqueueRequest EnqueueTask RunTaskRequest
  SubmitStreamRequest StreamTask`.split(/\s+/);

/** `method` is that of Reader and Writer. An enum counts as INT32. */
const SCALARS = {
  [ScalarType.STRING]: { method: "string", wireType: WireType.LengthDelimited, zero: '""' },
  [ScalarType.BYTES]: { method: "bytes", wireType: WireType.LengthDelimited, zero: "NO_BYTES" },
  [ScalarType.BOOL]: { method: "bool", wireType: WireType.Varint, zero: "false" },
  [ScalarType.INT32]: { method: "int32", wireType: WireType.Varint, zero: "0" },
  [ScalarType.UINT32]: { method: "uint32", wireType: WireType.Varint, zero: "0" },
  [ScalarType.INT64]: { method: "int64", wireType: WireType.Varint, zero: "0n" },
  [ScalarType.UINT64]: { method: "int64", wireType: WireType.Varint, zero: "0n" },
  [ScalarType.FIXED64]: { method: "fixed64", wireType: WireType.Bit64, zero: "0n" },
};

const registry = createFileRegistry(fromBinary(FileDescriptorSetSchema, readFileSync(process.argv[2])));
/** The import statements that `typeOf` has needed so far. */
const imports = new Set();

function messageNamed(name) {
  const message = registry.getMessage(`reparto.v1.${name}`) ?? registry.getMessage(`google.protobuf.${name}`);
  if (!message) throw new Error(`the contract has no message ${name}: remove it from generate-codec.mjs`);
  const unsupported = message.fields.find((field) => !isSupported(field));
  if (unsupported) throw new Error(`${unsupported} has a new kind of type: add that to generate-codec.mjs`);
  return message;
}

function isSupported(field) {
  if (field.fieldKind === "map")
    return field.mapKey === ScalarType.STRING && field.scalar === ScalarType.STRING;
  // The library unwraps some well-known types.
  if (field.message) return !/protobuf\/(wrappers|struct)$/.test(field.message.file.name);
  return !!scalarOf(field);
}

function typeOf({ file, name }) {
  const isOurs = file.name.startsWith("reparto/");
  const alias = isOurs ? file.name.split("/").at(-1) : "wkt";
  imports.add(`import * as ${alias} from "${isOurs ? `./${file.name}_pb.js` : "@bufbuild/protobuf/wkt"}";`);
  return `${alias}.${name}`;
}

const scalarOf = (field) => SCALARS[field.scalar ?? ScalarType.INT32];
const delimitedTagOf = (field) => (field.number << 3) | WireType.LengthDelimited;
const tagOf = (field) =>
  field.message ? delimitedTagOf(field) : (field.number << 3) | scalarOf(field).wireType;
const isOptional = (field) => field.presence !== FeatureSet_FieldPresence.IMPLICIT;

/** Returns the value of a field or oneof that a message lacks. Even `undefined` is set, so V8 sees one shape. */
function zeroOf(member) {
  if (member.kind === "oneof") return "{ case: undefined }";
  if (member.fieldKind === "list") return "[]";
  if (member.fieldKind === "map") return "{}";
  return isOptional(member) ? "undefined" : scalarOf(member).zero;
}

function readValue(field) {
  if (!field.message) return `r.${scalarOf(field).method}()`;
  if (READ.includes(field.message.name)) return `read${field.message.name}(r, r.end())`;
  return `r.message(${typeOf(field.message)}Schema)`;
}

function readField(field) {
  const target = `m.${(field.oneof ?? field).localName}`;
  const value = readValue(field);
  if (field.fieldKind === "map") return `r.entry(${target});`;
  if (field.fieldKind === "list") return `${target}.push(${value});`;
  if (field.oneof && field.message)
    throw new Error(`${field} is a message in a oneof: add that to generate-codec.mjs`);
  if (field.oneof) return `${target} = { case: "${field.localName}", value: ${value} };`;
  if (field.message) return `r.requireFirst(${target}); ${target} = ${value};`;
  return `${target} = ${value};`;
}

/** A list of numbers may come packed or not. */
function casesOf(field) {
  const single = `case ${tagOf(field)}: ${readField(field)} break;`;
  if (field.fieldKind !== "list" || tagOf(field) === delimitedTagOf(field)) return [single];
  const loop = `for (const listEnd = r.end(); r.isBefore(listEnd); ) ${readField(field)}`;
  return [single, `case ${delimitedTagOf(field)}: ${loop} break;`];
}

function readerOf(message) {
  return `function read${message.name}(r: Reader, end: number): ${typeOf(message)} {
  const m: ${typeOf(message)} = {
    $typeName: "${message.typeName}",
    ${message.members.map((member) => `${member.localName}: ${zeroOf(member)},`).join("\n    ")}
  };
  while (r.isBefore(end)) {
    const tag = r.uint32();
    switch (tag) {
      ${message.fields.flatMap(casesOf).join("\n      ")}
      default: r.skip(tag);
    }
  }
  return m;
}`;
}

function writeDelimited(field, statement) {
  return `{ const { size } = w; ${statement} w.lengthSince(size).tag(${delimitedTagOf(field)}); }`;
}

function writeValue(field, value) {
  if (!field.message) return `w.${scalarOf(field).method}(${value}).tag(${tagOf(field)});`;
  if (WRITTEN.includes(field.message.name))
    return writeDelimited(field, `write${field.message.name}(w, ${value});`);
  return `w.message(${typeOf(field.message)}Schema, ${value}).tag(${tagOf(field)});`;
}

function writeList(field, list) {
  const backwards = `for (let i = ${list}.length - 1; i >= 0; i--)`;
  if (!field.packed) return `${backwards} ${writeValue(field, `${list}[i]!`)}`;
  return `if (${list}.length > 0) ${writeDelimited(field, `${backwards} w.${scalarOf(field).method}(${list}[i]!);`)}`;
}

function writeField(field) {
  const source = `m.${(field.oneof ?? field).localName}`;
  if (field.fieldKind === "map") return `w.map(${source}, ${tagOf(field)});`;
  if (field.fieldKind === "list") return writeList(field, source);
  if (field.oneof)
    return `if (${source}.case === "${field.localName}") ${writeValue(field, `${source}.value`)}`;
  const isPlainBytes = field.scalar === ScalarType.BYTES && !isOptional(field);
  const isSet = isPlainBytes ? `${source}.length !== 0` : `${source} !== ${zeroOf(field)}`;
  return `if (${isSet}) ${writeValue(field, source)}`;
}

function writerOf(message) {
  const lastFirst = message.fields.toSorted((a, b) => b.number - a.number);
  return `function write${message.name}(w: Writer, m: ${typeOf(message)}): void {
  ${lastFirst.map(writeField).join("\n  ")}
}`;
}

function entriesOf(verb, messages) {
  return messages.map(({ typeName, name }) => `  ["${typeName}", ${verb}${name}],`).join("\n");
}

const read = READ.map(messageNamed);
const written = WRITTEN.map(messageNamed);
const functions = [...read.map(readerOf), ...written.map(writerOf)];
console.log(`// @generated by generate-codec.mjs
/* eslint-disable */

${[...imports].sort().join("\n")}
import { NO_BYTES, type Reader } from "../codec/reader.js";
import type { Writer } from "../codec/writer.js";

export const readers = new Map<string, (r: Reader, end: number) => unknown>([
${entriesOf("read", read)}
]);

export const writers = new Map<string, (w: Writer, m: never) => void>([
${entriesOf("write", written)}
]);

${functions.join("\n\n")}`);
