import { createClient, type Client as Service } from "@connectrpc/connect";
import { string } from "../check.js";
import type { Caller } from "../client/caller.js";
import { Client } from "../client/client.js";
import { checkNames } from "../client/names.js";
import type { CallOptions } from "../client/options.js";
import type { TypedFunction } from "../content.js";
import { AdminService } from "../gen/reparto/v1/admin_pb.js";
import { fromWire, toWire } from "./convert.js";
import type { FunctionLimits } from "./function-limits.js";

export type Fn = string | Pick<TypedFunction<unknown, unknown>, "name">;

/**
 * Manages the limits of functions at a client's balancer. Calls reject like those of the client.
 *
 * ```ts
 * await new Limits(client).set("mail.send", { maxRunning: 4, rate: { count: 100, per: "1m" } });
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
   * Replaces all limits of a function; `{}` removes them. They are stored, and apply to waiting tasks too. It needs
   * the right to administer, and rejects with LIMITS_IN_FILE if the balancer's `--functions` names the function.
   */
  async set(fn: Fn, limits: FunctionLimits, options: CallOptions = {}): Promise<void> {
    checkNames.whole(options);
    const request = { function: nameOf(fn), limits: toWire(limits) };
    await this.#caller.call({ signal: options.signal, single: true }, (call) =>
      this.#service.setFunctionLimits(request, call),
    );
  }

  /** Returns the limits that are in force, as `set` takes them. It needs the right to observe. */
  async get(fn: Fn, options: CallOptions = {}): Promise<FunctionLimits> {
    checkNames.whole(options);
    const request = { function: nameOf(fn) };
    const { limits } = await this.#caller.call({ signal: options.signal }, (call) =>
      this.#service.getFunctionLimits(request, call),
    );
    return limits ? fromWire(limits) : {};
  }
}

export function nameOf(fn: Fn): string {
  return string("function", typeof fn === "string" ? fn : fn?.name);
}
