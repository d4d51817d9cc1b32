/**
 * Fetches the large values that attempts and `result` wait for, through any outage. It takes one at a time, so that the
 * first can be used early, and a node holds few replies for this client.
 * @module
 */
import type { Send } from "./bulk.ts";
import { backOff, type Download, isWorthRetry, type JobsConnection } from "./connection.ts";
import { fetchLarge } from "./parts.ts";

export function newDownloads(connection: () => JobsConnection): Download {
  let last: Promise<unknown> = Promise.resolve();
  return (queue, parts, isWanted) => {
    const value = last.then(() => download(connection(), queue, parts, isWanted));
    // The next download must not keep this value alive.
    last = value.then(forget, forget);
    return value;
  };
}

async function download(
  connection: JobsConnection,
  ...[queue, parts, isWanted]: Parameters<Download>
): ReturnType<Download> {
  const send: Send = (_, input) => connection.client.part(input as never);
  for (let retries = 0; isWanted(); retries++)
    try {
      return await fetchLarge(send, queue, parts);
    } catch (error) {
      if (!isWorthRetry(error)) throw error;
      await backOff(connection, retries, connection.closed);
    }
  return undefined;
}

function forget(): void {}
