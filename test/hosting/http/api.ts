// A caller of the HTTP API, as a user of `fetch` would write it.
import * as assert from "uvu/assert";
import { until } from "../../harness/until.ts";

export interface Init {
  /** An object is sent as JSON. */
  readonly body?: unknown;
  readonly headers?: Record<string, string>;
  readonly signal?: AbortSignal;
}

export class Api {
  readonly url: string;
  readonly #headers: Record<string, string>;
  fetch = (url: string, init: RequestInit): Promise<Response> => fetch(url, init);

  constructor(address: string, credential?: string) {
    this.url = address.replace(/^ws/, "http");
    this.#headers = credential === undefined ? {} : { Authorization: `Bearer ${credential}` };
  }

  /** `route` is such as "PUT /v1/kv/a". */
  open(route: string, { body, headers, signal }: Init = {}): Promise<Response> {
    const [method, path] = route.split(" ") as [string, string];
    const isRaw = body === undefined || typeof body === "string" || body instanceof Uint8Array;
    const sent = (isRaw ? body : JSON.stringify(body)) as never;
    return this.fetch(this.url + path, {
      method,
      body: sent,
      headers: { ...this.#headers, ...headers },
      signal: signal ?? null,
    });
  }

  async send(route: string, init?: Init) {
    const response = await this.open(route, init);
    const { status, headers } = response;
    const bytes = new Uint8Array(await response.arrayBuffer());
    const text = Buffer.from(bytes).toString();
    const isJson = headers.get("Content-Type")?.startsWith("application/json") && text !== "";
    return { status, headers, bytes, text, json: isJson ? JSON.parse(text) : undefined };
  }

  /** The JSON or text of a 200. */
  async ok(route: string, init?: Init) {
    const { status, text, json } = await this.send(route, init);
    assert.is(status, 200, `${route}: ${text}`);
    return json === undefined ? text : json;
  }

  /** Such as "404 NotFound", or "200". */
  async outcome(route: string, init?: Init): Promise<string> {
    const { status, json } = await this.send(route, init);
    return status === 200 ? "200" : `${status} ${json?.code}`;
  }

  /** The holders and waiters of all locks, by their labels. */
  async owners(): Promise<string> {
    const { requests } = await this.ok("POST /v1/machines/locks/list", { body: { name: "", index: 0 } });
    return requests.map(({ owner }: { owner: string }) => owner).join(" ");
  }

  untilOwners(wanted: string) {
    return until(`the locks are held and awaited by "${wanted}"`, async () => (await this.owners()) === wanted);
  }

  /** The events of a stream, one for each call of `next`; `undefined` at its end. */
  async events(path: string, headers: Record<string, string> = {}) {
    const response = await this.open(`GET ${path}`, { headers });
    assert.is(response.headers.get("Content-Type"), "text/event-stream");
    assert.is(response.headers.get("Cache-Control"), "no-store, no-transform");
    assert.is(response.headers.get("X-Accel-Buffering"), "no");
    const reader = response.body!.pipeThrough(new TextDecoderStream()).getReader();
    let buffer = "";
    const next = async () => {
      for (;;) {
        const end = buffer.indexOf("\n\n");
        if (end === -1) {
          const { done, value } = await reader.read();
          if (done) return undefined;
          buffer += value;
          continue;
        }
        const lines = buffer.slice(0, end).split("\n");
        buffer = buffer.slice(end + 2);
        const fields = Object.fromEntries(lines.map((line) => line.split(/: (.*)/s)));
        if (fields.data !== undefined) return { id: fields.id, event: fields.event, data: JSON.parse(fields.data) };
      }
    };
    // Aborting the fetch instead sometimes leaves the connection open on Deno.
    return { next, close: () => void reader.cancel().catch(() => {}) };
  }
}

export function keyed(key: string, body?: unknown, more: Record<string, string> = {}): Init {
  return { body, headers: { "Idempotency-Key": key, ...more } };
}
