import type { Client } from "../client/client.js";

/** Makes a client fit for handlers to share: none can close or change it. Returns the function that closes it. */
export function lend(client: Client): () => void {
  const close = client.close.bind(client);
  Object.freeze(Object.assign(client, { close() {} }));
  return close;
}
