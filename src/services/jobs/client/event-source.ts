/**
 * A job's stream as server-sent events, for `jobs.events` and the HTTP API.
 * @module
 */

import { COMMENT, EVENT_HEADERS, errorEvent, HEARTBEAT_MS } from "../../../kernel/client/http/events.ts";
import { toJson } from "../../../kernel/client/http/json.ts";
import type { Environment } from "../../../kernel/protocol/environment.ts";
import { hasCode, type ViewstampError } from "../../../kernel/protocol/errors.ts";
import { STATUSES } from "../../common/http-statuses.ts";
import type { StreamEvent } from "../machine/calls.ts";

/** Follows the id of the last event. An `EventSource` reconnects whenever a response ends, and only a 204 stops it. */
const END = ":end";

/** Reads one job's stream. */
export interface StreamReader {
  /** The next events, if there are any yet. */
  poll(after: string | undefined): Promise<readonly StreamEvent[]>;
  follow(after: string | undefined, signal: AbortSignal): AsyncIterable<StreamEvent>;
}

/** JSON has no raw line breaks, so users' text cannot start another event. */
export function textOfEvent(event: StreamEvent): string {
  return `id: ${event.position}${event.end ? END : ""}\ndata: ${JSON.stringify(toJson(event))}\n\n`;
}

/** The first events of a response, and the position after them. It is `undefined` if the reader has had the end. */
export async function openEvents(
  { url, headers }: { readonly url: string; readonly headers: Pick<Headers, "get"> },
  poll: StreamReader["poll"],
): Promise<{ readonly first: StreamEvent[]; readonly after: string | undefined } | undefined> {
  const id = headers.get("Last-Event-ID") || new URLSearchParams(url.split("?")[1]).get("after") || undefined;
  const after = id?.replace(END, "");
  const first = [...(await poll(after))];
  if (id !== after && first[0]?.end && first[0].position === after) return undefined;
  return { first, after: first.at(-1)?.position ?? after };
}

export async function eventsResponse(
  request: Request,
  { poll, follow }: StreamReader,
  timers: Pick<Environment, "setTimer">,
): Promise<Response> {
  const init = { headers: EVENT_HEADERS };
  let opened: Awaited<ReturnType<typeof openEvents>>;
  try {
    opened = await openEvents(request, poll);
  } catch (error) {
    const status = STATUSES[(error as ViewstampError).code];
    // An `EventSource` gives up for good at any status but 200.
    if (status === 503) return new Response(errorEvent(bodyOf(error)), init);
    if (!hasCode(error, "InvalidInput", "JobNotFound", "JobDataDropped")) throw error;
    return Response.json(bodyOf(error), { status });
  }
  if (opened === undefined) return new Response(null, { status: 204 });
  // A server discards the body of a HEAD response without cancelling it.
  if (request.method === "HEAD") return new Response(null, init);
  const { first, after } = opened;
  const left = new AbortController();
  const texts = (async function* (): AsyncGenerator<string, undefined> {
    try {
      const isOver = first.at(-1)?.end;
      yield COMMENT + first.splice(0).map(textOfEvent).join("");
      if (!isOver) for await (const event of follow(after, left.signal)) yield textOfEvent(event);
    } catch (error) {
      yield errorEvent(bodyOf(error));
    }
  })();
  let state: "idle" | "waiting" | "cancelled" = "idle";
  let endPull = (): void => {};
  const pull = (controller: ReadableStreamDefaultController<Uint8Array>): Promise<void> =>
    new Promise((resolve) => {
      const send = (text: string | undefined): void => {
        endPull();
        if (text) controller.enqueue(new TextEncoder().encode(text));
        else controller.close();
      };
      const timer = timers.setTimer(HEARTBEAT_MS, () => send(COMMENT));
      endPull = () => resolve(timer.cancel());
      if (state === "waiting") return;
      state = "waiting";
      void texts.next().then(({ value }) => {
        if (state === "cancelled") return;
        state = "idle";
        send(value);
      });
    });
  const cancel = (): void => {
    state = "cancelled";
    endPull();
    leave();
  };
  // This keeps the request alive. Once a `Request` is collected, its signal no longer follows the one it was made with.
  const leave = (): void => {
    request.signal.removeEventListener("abort", leave);
    left.abort();
  };
  request.signal.addEventListener("abort", leave);
  if (request.signal.aborted) leave();
  return new Response(new ReadableStream({ pull, cancel }, { highWaterMark: 0 }), init);
}

/** The application's visitors get no message, because that may name the cluster's nodes. */
function bodyOf(error: unknown): object {
  return { code: Object(error).code };
}
