/**
 * Reads a response line by line.
 * @module
 */

/** Yields the lines that each chunk completes. */
export async function* linesOf({ body }: Response): AsyncGenerator<string[], void> {
  const reader = (body as ReadableStream<Uint8Array>).getReader();
  const decoder = new TextDecoder();
  for (let begun = ""; ;) {
    const { done, value } = await reader.read();
    if (done) return;
    const lines = decoder.decode(value, { stream: true }).split("\n");
    lines[0] = begun + lines[0];
    begun = lines.pop() as string;
    yield lines;
  }
}
