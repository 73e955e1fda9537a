/** Returns valid Unicode of at most `bytes` bytes in UTF-8, without splitting a character. */
export function cut(text: string, bytes: number): string {
  const buffer = Buffer.allocUnsafe(Math.min(bytes, 3 * text.length));
  return buffer.toString("utf8", 0, buffer.write(text));
}
