// Validators of libraries such as Zod, Valibot and ArkType, by the interface of standardschema.dev.

import { fieldNamesOf } from "./field-names.js";

interface Issue {
  readonly message: string;
  readonly path?: readonly (PropertyKey | { readonly key: PropertyKey })[] | undefined;
}

type Verdict<T> = { readonly value: T; readonly issues?: undefined } | { readonly issues: readonly Issue[] };

/** What the SDK uses of a Standard Schema. It accepts an `Input`, and makes a `T` of it. */
export interface StandardSchema<T, Input = unknown> {
  readonly "~standard": {
    readonly validate: (value: unknown) => Verdict<T> | Promise<Verdict<T>>;
    readonly types?: { readonly input: Input } | undefined;
  };
}

/**
 * A function that returns a `T`, or a schema that makes a `Valid` of an `Input`. A schema of ArkType is a function
 * too, which also returns errors, so the two need a type each. The second member is for a caller who declares the
 * types, and whose schema accepts more.
 */
export type Check<T, Valid, Input = unknown> =
  StandardSchema<Valid, Input> | StandardSchema<Valid> | Parser<T>;

/** What becomes of a value on its way as JSON: a Date, for example, arrives as a string. */
type Arriving<T> = T extends { toJSON(): infer Json }
  ? Json
  : T extends string | number | boolean | null | undefined
    ? T
    : { [K in keyof T]: Arriving<T[K]> };

/** What may be sent to a schema: its input, and also its output if that arrives as a valid input. */
export type Accepted<Input, Output> = [Output] extends [Input]
  ? Input
  : [Arriving<Output>] extends [Input]
    ? Input | Output
    : Input;

type Parser<T> = (value: unknown) => T;

/** The key of a parser's schema. The program may use another copy of the SDK. */
const SCHEMA = Symbol.for("reparto.schema");
const MAX_ISSUES = 10;
/** No field of the errors, since a journal or a tracker would store the values in it. */
const rejections = new WeakMap<Error, { schema: unknown; issues: readonly Issue[] }>();

/** Returns a function that throws for an invalid value. */
export function parserFor<T>(given: Parser<T> | StandardSchema<T>): Parser<T> {
  if (!("~standard" in Object(given))) return given as Parser<T>;
  const schema = given as StandardSchema<T>;
  const parse = (value: unknown): T => {
    const verdict = schema["~standard"].validate(value);
    if (!("then" in verdict)) return valueOf(schema, verdict);
    verdict.catch(() => {});
    throw new TypeError("the schema is async: use resultsAsync or jsonAsync");
  };
  return Object.assign(parse, { [SCHEMA]: schema });
}

/** Returns the schema of a parser that `parserFor` has made. */
export function schemaOf<T>(parse: Parser<T> | undefined): StandardSchema<T> | undefined {
  return (parse as { [SCHEMA]?: StandardSchema<T> } | undefined)?.[SCHEMA];
}

/** Returns the valid value, or throws an error that names the first issues. */
export function valueOf<T>(schema: StandardSchema<T>, verdict: Verdict<T>): T {
  if (!verdict.issues) return verdict.value;
  const issues = verdict.issues.slice(0, MAX_ISSUES);
  const described = issues.map((issue) =>
    [keysOf(issue).join("."), issue.message].filter(Boolean).join(": "),
  );
  const error = new TypeError(described.join("; "));
  rejections.set(error, { schema, issues });
  throw error;
}

/**
 * Returns the paths that an error of `valueOf` or of a library's `parse` names, for a log. That of the whole value
 * is "". A key that may be data is "*".
 */
export function rejectedPlaces(error: Error): string[] {
  const rejection = rejections.get(error);
  const issues = rejection?.issues ?? (error as { issues?: unknown }).issues;
  if (!Array.isArray(issues)) return [];
  const declared = fieldNamesOf(rejection?.schema);
  return Array.from(issues as Issue[])
    .slice(0, MAX_ISSUES)
    .map((issue) => maskedPlaceOf(issue, declared));
}

function maskedPlaceOf(issue: Issue, declared: ReadonlySet<string>): string {
  const keys = keysOf(issue);
  // The name of a missing field can't have come from the value. Only the message says that it is missing.
  const missing = /received undefined$/.test(issue.message) ? keys.at(-1) : undefined;
  return keys.map((key) => (declared.has(key) || key === missing ? key : "*")).join(".");
}

function keysOf({ path = [] }: Issue): string[] {
  return Array.from(path, (part) => String(typeof part === "object" ? part.key : part));
}
