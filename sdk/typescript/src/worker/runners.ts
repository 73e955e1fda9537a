import dns from "node:dns";
import { abortable, pause } from "../abort.js";
import { messageOf } from "../causes.js";
import type { Settings } from "./options.js";
import type { Runner } from "./runner.js";

/** The time between two lookups. */
const INTERVAL_MS = 5000;

/** Returns the addresses of IPv4, or those of IPv6 if there are none. A balancer may have one of each. */
function addressesOf(host: string): Promise<string[]> {
  return new Promise((resolve, reject) =>
    dns.lookup(host, { all: true }, (error, found) => {
      if (error) return reject(error);
      const v4 = found.filter(({ family }) => family === 4);
      resolve((v4.length > 0 ? v4 : found).map(({ address }) => address));
    }),
  );
}

interface Member {
  runner: Runner;
  ended: Promise<void>;
  /** The name has lost the address, and the runner is stopping. */
  dropped?: boolean;
}

/**
 * Like a Runner, with one of these for each address of a name. If one ends by itself, all do.
 *
 * An address that the name has lost is served until its connection breaks, since a balancer that stops may
 * leave the name before its tasks have ended.
 */
export class Runners {
  readonly #members = new Map<string, Member>();
  readonly #stopping = new AbortController();
  readonly #errors: unknown[] = [];
  #proven = false;

  constructor(
    private readonly settings: Settings,
    private readonly runnerFor: (settings: Settings, proven: boolean) => Runner,
  ) {}

  get unfinished(): number {
    return [...this.#members.values()].reduce((sum, { runner }) => sum + runner.unfinished, 0);
  }

  async run(): Promise<void> {
    const { endpoint, logger } = this.settings;
    const host = new URL(endpoint.url).hostname.replace(/^\[|\]$/g, "");
    const stopping = this.#stopping.signal;
    for (let failing = false; !stopping.aborted;) {
      const found = await abortable(addressesOf(host), stopping).catch((error) => {
        if (!failing && !stopping.aborted) logger.warn(`look up ${host}: ${messageOf(error)}; trying again`);
      });
      failing = !found;
      if (found && !stopping.aborted) this.#update(found);
      await pause(this.#members.size > 0 ? INTERVAL_MS : INTERVAL_MS / 5, stopping);
    }
    await Promise.all([...this.#members.values()].map(({ ended }) => ended));
    if (this.#errors.length > 0) throw this.#errors[0];
  }

  drain(): void {
    this.#stopping.abort();
    for (const { runner } of this.#members.values()) runner.drain();
  }

  #update(found: string[]): void {
    for (const [address, member] of this.#members) {
      this.#proven ||= member.runner.connected;
      if (found.includes(address) || member.runner.connected) continue;
      member.dropped = true;
      member.runner.drain();
    }
    for (const address of found) if (!this.#members.has(address)) this.#add(address);
  }

  #add(address: string): void {
    const { settings } = this;
    const runner = this.runnerFor({ ...settings, endpoint: { ...settings.endpoint, address } }, this.#proven);
    const ended = runner
      .run()
      .catch((error) => {
        if (member.dropped) settings.logger.warn(`the balancer at ${address} is gone: ${messageOf(error)}`);
        else this.#errors.push(error);
      })
      .then(() => {
        this.#members.delete(address);
        if (!member.dropped) this.drain();
      });
    const member: Member = { runner, ended };
    this.#members.set(address, member);
  }
}
