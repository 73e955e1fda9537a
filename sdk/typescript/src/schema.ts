// Validators of libraries such as Zod, Valibot and ArkType, by the interface of standardschema.dev.

interface Issue {
  readonly message: string;
  readonly path?: readonly (PropertyKey | { readonly key: PropertyKey })[] | undefined;
}

type Verdict<T> = { readonly value: T; readonly issues?: undefined } | { readonly issues: readonly Issue[] };

/** What the SDK uses of a Standard Schema. */
export interface StandardSchema<T> {
  readonly "~standard": { readonly validate: (value: unknown) => Verdict<T> | Promise<Verdict<T>> };
}

type Parser<T> = (value: unknown) => T;

/** The key of a parser's schema. The program may use another copy of the SDK. */
const SCHEMA = Symbol.for("reparto.schema");
const MAX_ISSUES = 10;

/** Returns a function that throws for an invalid value. */
export function parserFor<T>(given: Parser<T> | StandardSchema<T>): Parser<T> {
  if (!("~standard" in Object(given))) return given as Parser<T>;
  const schema = given as StandardSchema<T>;
  const parse = (value: unknown): T => {
    const verdict = schema["~standard"].validate(value);
    if (!("then" in verdict)) return valueOf(verdict);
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
export function valueOf<T>(verdict: Verdict<T>): T {
  if (!verdict.issues) return verdict.value;
  const described = verdict.issues.slice(0, MAX_ISSUES).map(({ message, path = [] }) => {
    const place = Array.from(path, (part) => String(typeof part === "object" ? part.key : part)).join(".");
    return place ? `${place}: ${message}` : message;
  });
  throw new TypeError(described.join("; "));
}
