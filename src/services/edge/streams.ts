/**
 * Reads a job's stream over HTTP. An ordinary call finds a node that serves the stream, and reports any refusal. One
 * response of that node then brings the further events, because a Worker may send only so many requests.
 * @module
 */
import { HEARTBEAT_MS, RETRY_MS } from "../../kernel/client/http/events.ts";
import { fromJson } from "../../kernel/client/http/json.ts";
import type { StreamEvent } from "../jobs/machine/calls.ts";
import { checkOptions } from "./checks.ts";
import { authorizationOf, forCaller } from "./credential.ts";
import { linesOf } from "./lines.ts";
import { type Settings, send } from "./send.ts";
import type { EdgeJobStreams } from "./types.ts";

export async function* readStream(
  shared: Settings,
  queue: string,
  id: string,
  options: Parameters<EdgeJobStreams["read"]>[2] = {},
): AsyncGenerator<StreamEvent, void> {
  checkOptions(options, ["after", "signal", "timeoutMs"], "read");
  const settings = forCaller(shared);
  let { after, signal, timeoutMs = settings.timeoutMs } = options;
  const path = (): string =>
    `watch/stream?${new URLSearchParams({ queue, id, ...(after !== undefined && { after }) })}`;
  async function* events(): AsyncGenerator<StreamEvent, void> {
    for (;;) {
      const call = { what: "read", method: "GET", path: `${path()}&wait=false`, timeoutMs, signal } as const;
      const { value, node } = await send(settings, call);
      yield* value as StreamEvent[];
      signal?.throwIfAborted();
      yield* follow(settings, `${settings.urls[node]}/v1/${path()}`, signal);
      signal?.throwIfAborted();
      await new Promise<void>((resolve) => settings.environment.setTimer(RETRY_MS, resolve));
    }
  }
  try {
    for await (const event of events()) {
      if (signal?.aborted) return;
      after = event.position;
      yield event;
      if (event.end) return;
    }
  } catch (error) {
    if (!signal?.aborted) throw error;
  }
}

/** Ends without an error when the response fails or falls silent. */
async function* follow(
  { cluster, credentials, environment, fetch }: Settings,
  url: string,
  signal: AbortSignal | undefined,
): AsyncGenerator<StreamEvent, void> {
  const request = new AbortController();
  const abort = (): void => request.abort();
  let silence = environment.setTimer(3 * HEARTBEAT_MS, abort);
  signal?.addEventListener("abort", abort);
  try {
    const headers = { accept: cluster.accept, ...authorizationOf(await credentials.next()) };
    for await (const lines of linesOf(await fetch(url, { headers, redirect: "manual", signal: request.signal }))) {
      silence.cancel();
      for (const line of lines)
        if (line.startsWith('data: {"keep"')) yield fromJson(JSON.parse(line.slice(6))) as StreamEvent;
      silence = environment.setTimer(3 * HEARTBEAT_MS, abort);
    }
  } catch {
    // The next call tells a lasting failure from a passing one.
  } finally {
    silence.cancel();
    signal?.removeEventListener("abort", abort);
    abort();
  }
}
