import { Code, createClient } from "@connectrpc/connect";
import { fromCall } from "../errors.js";
import { AdminService } from "../gen/server_info_pb.js";
import { Addresses } from "../grpc/addresses.js";
import { Connection, type Endpoint } from "../grpc/connection.js";

const TIMEOUT_MS = 5000;

/** What a balancer keeps when it restarts; see SEVERAL BALANCERS in worker.proto. */
export interface Identity {
  store: string;
  node: string;
}

export function same(a: Identity | undefined, b: Identity): boolean {
  return a?.store === b.store && a.node === b.node;
}

/**
 * Asks a balancer, and rejects if it can't be reached. If it refuses, the identity is empty: a proxy may hide
 * AdminService, and the registration reports wrong credentials.
 */
export async function identify(endpoint: Endpoint, signal: AbortSignal): Promise<Identity> {
  const connection = new Connection(endpoint, new Addresses());
  try {
    const admin = createClient(AdminService, connection.transport);
    return await admin.getServerInfo({}, { signal, timeoutMs: TIMEOUT_MS });
  } catch (thrown) {
    const error = fromCall(thrown);
    if (![Code.Unimplemented, Code.PermissionDenied, Code.Unauthenticated].includes(error.code)) throw error;
    return { store: "", node: "" };
  } finally {
    connection.close();
  }
}
