/**
 * `viewstamp ui`: the dashboard of an application whose node may have no port.
 *
 * Every local user and web page can reach a loopback port, so the page lives under a secret path. A cookie would not
 * do, because browsers send it to every port of the host. The printed link leads to that path only once: a clicked link
 * appears in the browser's command line, which other users can read.
 * @module
 */
import { Buffer } from "node:buffer";
import { randomBytes, timingSafeEqual } from "node:crypto";
import { once } from "node:events";
import { createServer, type IncomingMessage, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { askDashboard } from "../../hosting/host/dashboard-requests.ts";
import { type Reached, reachNode } from "../../hosting/host/reach.ts";
import { MAX_CHANGE_BYTES } from "../../hosting/http/dashboard/api.ts";
import { errorBody, HttpError, statusOf } from "../../hosting/http/errors.ts";
import { ViewstampError } from "../../kernel/protocol/errors.ts";
import { type Arguments, variableNote } from "../arguments.ts";
import type { Command } from "../command.ts";
import { dataOption, transportOf } from "../connection.ts";
import { exitCode } from "../exit-codes.ts";
import { onInterruption } from "../interruption.ts";
import type { Terminal } from "../output/terminal.ts";
import { existingDirectory } from "./log.ts";

const MAX_CONNECTIONS = 128;
/** Any port, because a tunnel may change it. */
const LOOPBACK_HOST = /^(127\.0\.0\.1|localhost|\[::1\])(:\d+)?$/i;
const OWN_DASHBOARD = "Such a node serves the dashboard itself: if it is at ws://HOST:PORT, open http://HOST:PORT/ui";

export const ui: Command = {
  name: "ui",
  summary: "Serve the dashboard of a running application on this machine",
  positionals: [],
  options: {
    data: { ...dataOption, required: true },
    port: { type: "string", value: "N", help: "listen at this port of 127.0.0.1 (default: a free one)" },
    json: { type: "boolean", help: "print each link as a JSON object" },
  },
  details: [
    "Prints a link, and runs until it is stopped. The link gives every right, and works once; a new one is printed " +
      "each time. From another machine, forward the port with ssh -L.",
    `ui cannot reach a node of viewstamp serve. ${OWN_DASHBOARD}`,
  ],
  run,
};

async function run(args: Arguments, terminal: Terminal): Promise<number> {
  const port = args.integer("port", 0, 0, 65_535);
  const directory = await existingDirectory(args.text("data"), variableNote(args, "data"));
  const { credential } = await reachNode(directory, transportOf(args)).catch((error: ViewstampError) => {
    if (error.data?.["isFinal"] !== true) throw error;
    throw new ViewstampError("NoQuorum", `${directory} belongs to a node of viewstamp serve. ${OWN_DASHBOARD}`);
  });
  const server = createServer();
  server.maxConnections = MAX_CONNECTIONS;
  await once(server.listen(port, "127.0.0.1"), "listening").catch((cause: NodeJS.ErrnoException) => {
    const text = `cannot listen at port ${port} (${cause.code}); choose another --port, or leave it out`;
    throw new ViewstampError("AddressInUse", text, { cause });
  });
  const stop = new AbortController();
  const stopWatching = onInterruption(() => stop.abort());
  terminal.message(`viewstamp: the dashboard of ${directory}; each link works once, and Ctrl-C stops`);
  const proxy = new DashboardProxy(directory, credential, (path) => {
    const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}${path}`;
    terminal.finding(args.has("json") ? JSON.stringify({ url }) : url);
  });
  server.on("request", (request, response) => proxy.handle(request, response));
  await once(stop.signal, "abort");
  stopWatching();
  server.close().closeAllConnections();
  return exitCode.ok;
}

class DashboardProxy {
  readonly #directory: string;
  readonly #credential: Reached["credential"];
  readonly #print: (path: string) => void;
  readonly #pageSecret: string = newSecret();
  #linkSecret: string;

  constructor(directory: string, credential: Reached["credential"], print: (path: string) => void) {
    this.#directory = directory;
    this.#credential = credential;
    this.#print = print;
    this.#linkSecret = this.#newLink();
  }

  handle(request: IncomingMessage, response: ServerResponse): void {
    response.setHeader("Cache-Control", "no-store");
    response.setHeader("X-Content-Type-Options", "nosniff");
    response.setHeader("Cross-Origin-Resource-Policy", "same-origin");
    this.#respond(request, response).catch((error: unknown) => {
      const body = errorBody(error);
      // A person reads the answer to a link, and the page's script reads the others.
      const isLink = request.headers.accept?.startsWith("text/html") === true;
      const type = isLink ? "text/plain; charset=utf-8" : "application/json";
      response.writeHead(statusOf(error), { "Content-Type": type, Connection: "close" });
      response.end(isLink ? `viewstamp: ${body["message"]}\n` : JSON.stringify(body));
    });
  }

  async #respond(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const { host = "", origin = `http://${host}`, "content-type": type = "" } = request.headers;
    if (!LOOPBACK_HOST.test(host) || origin !== `http://${host}`)
      throw new ViewstampError("Forbidden", "only the dashboard's own page is answered, at 127.0.0.1 or localhost");
    const [, secret = "", path = ""] = /^\/(\w+)([^?]*)/.exec(request.url ?? "") ?? [];
    // A browser may fetch a link while it is being typed, and discard the result.
    const isVisit = request.method === "GET" && request.headers["sec-purpose"] === undefined;
    if (isVisit && isSame(secret, this.#linkSecret)) {
      this.#linkSecret = this.#newLink();
      return void response.writeHead(303, { Location: `/${this.#pageSecret}/ui` }).end();
    }
    if (!isSame(secret, this.#pageSecret))
      throw new ViewstampError("Forbidden", 'each link works once: open the last one that "viewstamp ui" has printed');
    if (!/^\/ui(\/|\/api\/\w+)?$/.test(path)) throw new HttpError("NotFound", "the dashboard has no such page");
    const credential = await this.#credential?.();
    const headers = {
      "Content-Type": type,
      ...(credential !== undefined && { Authorization: `Bearer ${credential}` }),
    };
    const method = request.method === "POST" ? "POST" : "GET";
    const answer = await askDashboard(this.#directory, { method, path, headers }, await bodyOf(request));
    response.writeHead(answer.status, answer.headers).end(answer.body);
  }

  #newLink(): string {
    const secret = newSecret();
    this.#print(`/${secret}`);
    return secret;
  }
}

function newSecret(): string {
  return randomBytes(16).toString("hex");
}

function isSame(given: string, secret: string): boolean {
  return given.length === secret.length && timingSafeEqual(Buffer.from(given), Buffer.from(secret));
}

/** Reads to the end even past the limit, so that the browser gets the refusal. */
async function bodyOf(request: IncomingMessage): Promise<Uint8Array> {
  const chunks: Uint8Array[] = [];
  let bytes = 0;
  for await (const chunk of request) {
    bytes += chunk.length;
    if (bytes <= MAX_CHANGE_BYTES) chunks.push(chunk);
  }
  if (bytes > MAX_CHANGE_BYTES) throw new HttpError("TooLarge", `the body is larger than ${MAX_CHANGE_BYTES} bytes`);
  return Buffer.concat(chunks);
}
