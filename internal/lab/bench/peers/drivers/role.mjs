// What a driver gets from the benchmark, and how it replies; see driver.go.
export const config = JSON.parse(process.env.REPARTO_PEERS_ROLE);
export const sdk = process.env.PEERS_SDK;
export const say = (Kind, Value) => process.stdout.write(`${JSON.stringify({ Kind, Value })}\n`);

export function redisAt(address) {
  const [host, port] = address.split(":");
  return { host, port: Number(port) };
}

globalThis.console = new console.Console(process.stderr);
