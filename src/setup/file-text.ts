/**
 * Decodes text as editors and shells save it, for the CLI and for `open`.
 * @module
 */

/** Without a byte order mark, and with `\n` as its line end. `undefined` unless it is text. It may change the bytes. */
export function textOfFile(bytes: Buffer): string | undefined {
  const text = decoded(bytes);
  if (text === undefined || text.includes("\0")) return undefined;
  return text.replace(/^\uFEFF+/, "").replace(/\r+\n|\r/g, "\n");
}

/** `undefined` unless the bytes are UTF-8, or UTF-16 with a byte order mark. It may change the bytes. */
export function decoded(bytes: Buffer): string | undefined {
  try {
    const mark = bytes.toString("hex", 0, 2);
    if (mark === "feff") bytes.swap16();
    return mark === "fffe" || mark === "feff"
      ? bytes.toString("utf16le")
      : new TextDecoder("utf-8", { fatal: true }).decode(bytes);
  } catch {
    return undefined;
  }
}
