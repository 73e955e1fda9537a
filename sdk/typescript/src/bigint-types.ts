// JSON does not say whether an integer is a bigint, so `7n` arrives as `7`. These types keep a definition from
// promising a bigint, unless a schema makes one.

/** The compiler shows this name in its error. */
interface BigIntNeedsASchemaOrTheTypeNumberOrBigInt {
  readonly "a bigint may arrive as a number: declare it as number | bigint, or pass a schema": never;
}

/** A string, unless one of the types needs a schema. */
export type NameWithoutSchema<In, Out = unknown> = string &
  IfBigInt<In, BigIntNeedsASchemaOrTheTypeNumberOrBigInt> &
  IfBigInt<Out, BigIntNeedsASchemaOrTheTypeNumberOrBigInt>;

/** Requires a schema or a parser as this option, if `T` needs one. */
export type SchemaIfNeeded<Option extends string, T> = IfBigInt<T, SchemaForBigInt<Option>>;

type SchemaForBigInt<Option extends string> = { readonly [K in Option]: object };

/** `Then` if `T` has a bigint in a place that can't hold a number. */
type IfBigInt<T, Then> = [Found<T>] extends [never] ? unknown : Then;

/**
 * It is `any` for such a bigint, and otherwise `never`. While `T` is a type parameter, the compiler judges this type by
 * its branches other than `any`. So a program's own generic function can still make definitions.
 */
// eslint-disable-next-line @typescript-eslint/no-explicit-any -- no other type has that effect
type Found<T> = true extends HasBigInt<T, []> ? any : never;

/** A recursive type has no end, so the search stops at this depth. */
type MaxDepth = 12;

/** Includes `true` if there is such a bigint. `Depth` has an element for each object around `T`. */
type HasBigInt<T, Depth extends unknown[]> = unknown extends T
  ? false
  : Depth["length"] extends MaxDepth
    ? false
    : IsBareBigInt<T> | InMembers<T, [...Depth, unknown]>;

type IsBareBigInt<T> = [Extract<T, bigint>] extends [never] ? false : LacksNumber<Extract<T, number>>;

/** A record has no required key if its keys are any number, also with a brand, and not only some literals. */
type LacksNumber<N extends number> = [N] extends [never]
  ? true
  : Record<never, never> extends Record<N, unknown>
    ? false
    : true;

/** JSON leaves out functions, and the fields of a value with `toJSON`. */
type InMembers<T, Depth extends unknown[]> = T extends
  string | number | bigint | ((...args: never) => unknown) | { toJSON(...args: never): unknown }
  ? false
  : T extends readonly unknown[]
    ? { [K in keyof T]: HasBigInt<T[K], Depth> }[number]
    : T extends object
      ? { [K in keyof T]-?: HasBigInt<T[K], Depth> }[keyof T]
      : false;
