import { Code } from "@connectrpc/connect";
import type { Ending } from "./session.js";

/** How long a balancer may refuse a token that has worked: its file may be half written. */
const TOKEN_GRACE_MS = 60_000;

/** Decides which ends of a session are final, as RECONNECTING in worker.proto prescribes. */
export class Refusals {
  #registered: boolean;
  #refusedSince?: number;

  /** `proven` means that another balancer has accepted the worker. */
  constructor(proven = false) {
    this.#registered = proven;
  }

  isFinal({ error: { code, reason }, ack }: Ending, now: number): boolean {
    this.#registered ||= !!ack;
    // Only the balancer gives a reason. A proxy's answer may change at any time.
    const badToken = code === Code.Unauthenticated && !!reason;
    const counts = badToken && !ack && reason !== "TOKEN_EXPIRED";
    this.#refusedSince = counts ? (this.#refusedSince ?? now) : undefined;
    if (!this.#registered && (badToken || code === Code.Unimplemented)) return true;
    if (badToken) return now - (this.#refusedSince ?? now) >= TOKEN_GRACE_MS;
    return (
      reason === "SESSION_REPLACED" ||
      (!!reason && [Code.InvalidArgument, Code.PermissionDenied].includes(code))
    );
  }
}
