// The one name that the SDK needs of a balancer, which ignores the fields that it does not know.

import { Code } from "@connectrpc/connect";
import { NoVerdict } from "./errors.js";

/** A balancer announces it if it is of this release or a later one, and no older one shares its store. */
export const RELEASE = "0.14";

/** Throws unless the names that the balancer at `url` announces include the release. */
export function requireRelease(url: string, features: readonly string[]): void {
  if (features.includes(RELEASE)) return;
  const message =
    `the balancer at ${url} is older than ${RELEASE}, or shares its store with one that is: ` +
    "upgrade the balancers first";
  throw new NoVerdict(Code.Unimplemented, "FEATURE_MISSING", message, { metadata: { feature: RELEASE } });
}

/** Reports whether the error is that of `requireRelease`, and so ends when the balancers are upgraded. */
export function isTooOld({ reason, metadata }: NoVerdict): boolean {
  return reason === "FEATURE_MISSING" && metadata.feature === RELEASE;
}
