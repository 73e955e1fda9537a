// For handlers that ask more of an error than its copy has: `instanceof` with a class that is not declared, or a member
// that was left out. The rules are in docs/guides/workflows.md.

import { noteTest, type ClassTests } from "./class-tests.js";

/** What a replay throws in place of the first error. */
export interface Copy {
  thrown: unknown;
  /** A handler can't tell it from the first, except by its stack. */
  exact: boolean;
  /** A class in it that is not declared. */
  unknown?: string;
  /** What code has asked of it in vain, although the original had it. */
  needed?: Set<string>;
  /** With `unknown`: what code has asked with `instanceof`, of the copy or of its original. */
  tests?: ClassTests;
}

/** What a copy knows about one object of the original. */
export interface Shape {
  /** The names of its class and of those above it. */
  lineage: string[];
  /** The names of its methods, and of the fields that are left out or shortened. */
  lacks: string[];
}

/** In `lacks`: its members are not listed, and its class can't be recognized by its name. */
export const ANY = "*";
export const CLASS = "instanceof";

/** Loggers and the SDK ask any error for these. */
const PRINTERS = ["toString", "toJSON", "Symbol(nodejs.util.inspect.custom)"];
const PROBES = /^(cause|errors|then|href|Symbol\(Symbol\.\w+\))$/;

const standIns = new WeakMap<object, StandIn>();
let isHooked = false;
/** The number of `PRINTERS` and calls of `unnoticed` that are running. */
let printing = 0;

/** The prototype of an inexact copy. It sees what code asks for beyond the copy's own fields. */
export class StandIn implements ProxyHandler<object> {
  /** Inherits from the nearest class that is known, and has the shortened fields. */
  readonly target: object;

  constructor(
    readonly shape: Shape,
    nearest: object,
    private readonly copy: Copy,
    private readonly options: { byName: boolean; onUse?(copy: Copy): void },
  ) {
    this.target = Object.create(nearest) as object;
    if (this.#isKnown) return;
    // To print the name of a class needs less than to compare the class.
    const name = () => {
      copy.needed?.delete("constructor");
      return shape.lineage[0];
    };
    const value = Object.defineProperty(function () {}, "name", { get: name });
    Object.defineProperty(this.target, "constructor", { value, configurable: true });
  }

  attach(object: object): void {
    const prototype = new Proxy(this.target, this);
    if (!this.#isKnown) this.target.constructor.prototype = prototype;
    standIns.set(Object.setPrototypeOf(object, prototype) as object, this);
    if (this.copy.unknown && this.options.onUse) observeInstanceof();
  }

  /** Answers `instanceof`. A class with the original's name, and the same names above it, becomes the copy's. */
  isInstanceOf(prototype: object): boolean {
    const is = Object.prototype.isPrototypeOf.call(prototype, this.target);
    const asked = lineageOf(prototype);
    if (!this.copy.unknown || asked.length < 2) return is;
    if (asked.join() !== this.shape.lineage.slice(-asked.length).join()) return is;
    const adopts = this.options.byName && asked.length > this.#known.length;
    // Otherwise two classes have that name.
    if (this.shape.lacks.includes(CLASS) || !(is || adopts)) this.#need(CLASS);
    if (!adopts) return is;
    Object.setPrototypeOf(this.target, prototype);
    if (this.#isKnown) Reflect.deleteProperty(this.target, "constructor");
    this.options.onUse?.(this.copy);
    return true;
  }

  /** Sees `instanceof` with a class that does not extend `Error`. */
  getPrototypeOf(target: object): object {
    const { lacks } = this.shape;
    const isBlind = lacks.includes(CLASS) || (this.#isUndeclared && (!isHooked || lacks.includes(ANY)));
    if (isBlind && !this.#isKnown) this.#need(CLASS);
    return Object.getPrototypeOf(target) as object;
  }

  has(target: object, key: string | symbol): boolean {
    if (this.shape.lacks.includes(String(key))) return true;
    if (!(key in target) && this.#lacks(key)) this.#need(String(key));
    return key in target;
  }

  get(target: object, key: string | symbol, receiver: object): unknown {
    if (key === "constructor" && this.#isUndeclared && !this.#isKnown)
      (this.copy.needed ??= new Set()).add(key);
    if (!this.#lacks(key)) return Reflect.get(target, key, receiver);
    try {
      const value: unknown = Reflect.get(target, key, receiver);
      if (typeof value === "function")
        return (...args: unknown[]) => this.#call(String(key), () => value.apply(receiver, args), receiver);
      this.#need(String(key));
      return value;
    } catch {
      return this.#need(String(key));
    }
  }

  /** A method throws if it needs private fields. One that prints must neither throw nor count. */
  #call(name: string, method: () => unknown, receiver: object): unknown {
    if (PRINTERS.includes(name)) printing++;
    try {
      const result = method();
      if (result instanceof Promise) result.catch(() => this.#need(name));
      return result;
    } catch (error) {
      if (name === "toString") return Error.prototype.toString.call(receiver);
      if (PRINTERS.includes(name)) return receiver;
      this.#need(name);
      throw error;
    } finally {
      if (PRINTERS.includes(name)) printing--;
    }
  }

  get #isUndeclared(): boolean {
    return this.shape.lineage[0] === this.copy.unknown;
  }

  get #known(): string[] {
    return lineageOf(Object.getPrototypeOf(this.target) as object);
  }

  get #isKnown(): boolean {
    return this.#known.length === this.shape.lineage.length;
  }

  #lacks(key: string | symbol): boolean {
    const { lacks } = this.shape;
    if (!lacks.includes(ANY)) return lacks.includes(String(key));
    return key !== "constructor" && !PROBES.test(String(key));
  }

  #need(name: string): void {
    if (printing > 0 || PRINTERS.includes(name)) return;
    (this.copy.needed ??= new Set()).add(name);
    this.options.onUse?.(this.copy);
  }
}

/** From now on, the SDK sees each `instanceof` with a class that extends `Error`. Returns false if it can't. */
export function observeInstanceof(): boolean {
  return (isHooked ||= hookInstanceof());
}

/** Each class that extends `Error` inherits this. Its answer changes only for copies. Fails if `Error` is frozen. */
function hookInstanceof(): boolean {
  const usual = Error[Symbol.hasInstance];
  function hasInstance(this: { prototype?: object }, value: object): boolean {
    const standIn = standIns.get(value);
    const { prototype } = this;
    const matches = standIn && prototype ? standIn.isInstanceOf(prototype) : usual.call(this, value);
    if (prototype) noteTest(value, prototype, matches);
    return matches;
  }
  return Reflect.defineProperty(Error, Symbol.hasInstance, { value: hasInstance, configurable: true });
}

/** Runs code of the SDK that inspects an error. What it asks of a copy does not count as the handler's need. */
export function unnoticed<T>(inspect: () => T): T {
  printing++;
  try {
    return inspect();
  } finally {
    printing--;
  }
}

export function shapeOfCopy(object: object): Shape | undefined {
  return standIns.get(object)?.shape;
}

export function remedyFor({ unknown, needed = new Set() }: Copy): string {
  const members = [...needed].filter((name) => name !== CLASS && name !== "constructor");
  if (unknown && members.length === 0) return `declare its class with new Worker({ errors: [${unknown}] })`;
  return `use ${members.join(", ") || "it"} inside the step, and throw an error with small, plain fields`;
}

/** Returns the names of a prototype's class and of those above it, without Object, which may be of another realm. */
export function lineageOf(prototype: object | null): string[] {
  const names: string[] = [];
  for (let each = prototype; each && Object.getPrototypeOf(each); each = Object.getPrototypeOf(each)) {
    const name = String(each.constructor?.name).slice(0, 64);
    if (name !== names.at(-1)) names.push(name); // Node's own errors have a class that passes for its base
  }
  return names;
}
