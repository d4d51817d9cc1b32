/**
 * Reads a response as it arrives. `onChunk` is called for each part.
 * @module
 */

async function* chunksOf(response: Response, onChunk?: () => void): AsyncGenerator<string, void> {
  const reader = response.body?.getReader?.();
  // The application's own `fetch` may have no web streams.
  if (reader === undefined) return yield await response.text();
  const decoder = new TextDecoder();
  for (;;) {
    const { done, value } = await reader.read();
    if (done) return;
    onChunk?.();
    yield decoder.decode(value, { stream: true });
  }
}

export async function textOf(response: Response, onChunk: () => void): Promise<string> {
  let text = "";
  for await (const chunk of chunksOf(response, onChunk)) text += chunk;
  return text;
}

/** Yields the lines that each chunk completes. */
export async function* linesOf(response: Response, onChunk?: () => void): AsyncGenerator<string[], void> {
  let begun = "";
  for await (const chunk of chunksOf(response, onChunk)) {
    const lines = chunk.split("\n");
    lines[0] = begun + lines[0];
    begun = lines.pop() as string;
    yield lines;
  }
}
