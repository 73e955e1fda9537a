import { createClient, type Client as Service } from "@connectrpc/connect";
import { string } from "../check.js";
import type { Caller } from "../client/caller.js";
import { Client } from "../client/client.js";
import { checkNames } from "../client/names.js";
import type { CallOptions } from "../client/options.js";
import type { TypedFunction } from "../content.js";
import { flag } from "../flag.js";
import { AdminService, Scope } from "../gen/reparto/v1/admin_pb.js";
import { onlyNames } from "../names.js";
import { fromWire, toUpdate, toWire } from "./convert.js";
import type { FunctionLimits, LimitsUpdate } from "./function-limits.js";

export type Fn = string | Pick<TypedFunction<unknown, unknown>, "name">;

export interface SetLimitsOptions extends CallOptions {
  /** Remove the limits that the call does not name. Default: false. */
  replace?: boolean;
}

/** The objects that `get` has returned. They name all limits, also after a `delete` of a property. */
const complete = new WeakSet<object>();

const checkSet = onlyNames<SetLimitsOptions>("set", { signal: true, replace: true });

/**
 * Manages the limits of functions at a client's balancer. Calls reject like those of the client.
 *
 * ```ts
 * await new Limits(client).update("mail.send", { maxRunning: 4, rate: { count: 100, per: "1m" } });
 * ```
 */
export class Limits {
  readonly #caller: Caller;
  readonly #service: Service<typeof AdminService>;

  constructor(client: Client) {
    this.#caller = Client.callerOf(client);
    this.#service = createClient(AdminService, this.#caller.transport);
  }

  /**
   * Changes the limits that `limits` names, in one atomic request, and keeps all others. They are stored, and apply to
   * waiting tasks too. It needs the right to administer, and rejects with LIMITS_IN_FILE if the balancer's
   * `--functions` names the function.
   */
  async update(fn: Fn, limits: LimitsUpdate, options: CallOptions = {}): Promise<void> {
    checkNames.whole(options);
    const request = { function: nameOf(fn), ...toUpdate(limits, (name) => limits[name] !== undefined) };
    if (limits.scope === "balancer") request.limits.scope = Scope.BALANCER; // a keep-latest that stays needs that choice
    await this.#caller.call({ signal: options.signal, single: true }, (call) =>
      this.#service.updateFunctionLimits(request, call),
    );
  }

  /**
   * Makes these the only limits of a function; see `update`. If the function has a limit that `limits` does not name,
   * it changes nothing and rejects with LIMITS_NOT_NAMED, unless you pass `replace`. The object from `get` names
   * all limits. In any other, also a copy of it, a property that is `null` or `undefined` removes its limit.
   */
  async set(fn: Fn, limits: LimitsUpdate, options: SetLimitsOptions = {}): Promise<void> {
    checkSet(options);
    const how = { signal: options.signal, single: true };
    if (flag("replace", options.replace)) {
      const request = { function: nameOf(fn), limits: toWire(limits) };
      await this.#caller.call(how, (call) => this.#service.setFunctionLimits(request, call));
      return;
    }
    const isNamed = (name: string) => complete.has(limits) || name in limits;
    const request = { function: nameOf(fn), ...toUpdate(limits, isNamed), refuseUnnamed: true };
    await this.#caller.call(how, (call) => this.#service.updateFunctionLimits(request, call));
  }

  /** Returns the limits that are in force, as `set` takes them. It needs the right to observe. */
  async get(fn: Fn, options: CallOptions = {}): Promise<FunctionLimits> {
    checkNames.whole(options);
    const request = { function: nameOf(fn) };
    const { limits } = await this.#caller.call({ signal: options.signal }, (call) =>
      this.#service.getFunctionLimits(request, call),
    );
    const all = limits ? fromWire(limits) : {};
    complete.add(all);
    return all;
  }
}

export function nameOf(fn: Fn): string {
  return string("function", typeof fn === "string" ? fn : fn?.name);
}
