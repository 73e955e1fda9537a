/**
 * Receives the SDK's messages. `console`, pino and winston fit. They never get tokens, and of a payload only
 * what the unexpected error of a handler quotes.
 */
export interface Logger {
  info(message: string): void;
  warn(message: string): void;
}

export const defaultLogger: Logger = {
  info() {},
  warn: (message) => console.warn(`reparto: ${message}`),
};
