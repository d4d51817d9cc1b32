/**
 * A node's routes as a standard `fetch` handler, for users' servers and transports.
 * @module
 */
import { type HttpHandler, type HttpReply, type HttpRequest, plainForms } from "../../kernel/protocol/http.ts";

export function fetchHandler(respond: HttpHandler): (request: Request) => Promise<Response> {
  const fetch = async (request: Request): Promise<Response> => responseOf(await respond(plainRequest(request)));
  plainForms.set(fetch, respond);
  return fetch;
}

export function responseOf({ status, headers, body }: HttpReply): Response {
  return new Response(body as ConstructorParameters<typeof Response>[0], { status, headers });
}

function plainRequest(request: Request): HttpRequest {
  const { method, url, headers } = request;
  let reader: Pick<ReadableStreamDefaultReader<Uint8Array>, "read"> | undefined;
  return {
    method,
    url,
    headers,
    headerBytes: [...headers.values()].reduce((sum, value) => sum + value.length, 0),
    get isAborted() {
      return request.signal.aborted;
    },
    // Deno warns of reading this signal, but nothing else shows that a waiting caller has disconnected.
    get signal() {
      return request.signal;
    },
    async read() {
      reader ??= request.body?.getReader();
      return (await reader?.read())?.value;
    },
    toWeb: () => request,
  };
}
