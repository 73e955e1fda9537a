/** Receives the SDK's messages. `console`, pino and winston fit. They never get payloads or tokens. */
export interface Logger {
  info(message: string): void;
  warn(message: string): void;
}

export const defaultLogger: Logger = {
  info() {},
  warn: (message) => console.warn(`reparto: ${message}`),
};
