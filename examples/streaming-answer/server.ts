/**
 * One copy of the service: the page, `PUT /answers/ID` with a question, its result, and the stream
 * `/answers/ID/events`.
 * @module
 */
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer, type IncomingMessage, type ServerResponse } from "node:http";
import { text } from "node:stream/consumers";
import { open } from "viewstamp";
import { sendEvents } from "./events.ts";
import { generate } from "./model.ts";
import { createOutput } from "./output.ts";

const { PORT = "8080", HOST = "127.0.0.1", VIEWSTAMP_DATA = "./data", VIEWSTAMP_ID: copy = "a" } = process.env;
const MAX_QUESTION_BYTES = 1000;
const page = readFileSync(new URL("index.html", import.meta.url));
const streams = new Set<ServerResponse>();

const app = await open({
  data: VIEWSTAMP_DATA,
  // The jobs of a dead copy run again when its session has expired.
  sessionTtlMs: 4000,
  async exitOnStop() {
    server.keepAliveTimeout = 1; // or each answered connection stays open for 5 s
    server.maxRequestsPerSocket = 1; // or a proxy goes on using its connections
    for (const stream of streams) stream.destroy();
    await once(server.close(), "close");
  },
});
const output = createOutput(app, "answer");

app.jobs.work(
  "answer",
  async (job) => {
    const step = (name: string, opening: string, sentences: number) =>
      output.step(job, name, () => {
        console.log(`writing the ${name}, in attempt ${job.attempt}`);
        return generate(opening, sentences, job.signal);
      });
    const plan = await step("plan", `You asked “${job.data}”. I am no model, so I will explain this page instead.`, 0);
    const answer = await step("answer", `Copy ${copy} writes this, in attempt ${job.attempt}.`, 7);
    return { plan, answer };
  },
  { concurrency: 20, timeLimitMs: 120_000 },
);

async function route(request: IncomingMessage, response: ServerResponse): Promise<unknown> {
  const [, id, events] = /^\/answers\/([\w-]{1,64})(\/events)?$/.exec(request.url ?? "") ?? [];
  if (request.url === "/") return response.writeHead(200, { "content-type": "text/html; charset=utf-8" }).end(page);
  if (id === undefined) return response.writeHead(404).end();
  if (events) {
    streams.add(response.on("close", () => streams.delete(response)));
    return sendEvents(output, id, response, { copy });
  }
  if (request.method === "PUT") {
    const bytes = Number(request.headers["content-length"]);
    if (!(bytes > 0 && bytes <= MAX_QUESTION_BYTES))
      return response.writeHead(400).end(`a question has 1 to ${MAX_QUESTION_BYTES} bytes`);
    // The id makes this safe to repeat, on any copy.
    await app.jobs.add("answer", await text(request), { id, attempts: 10 });
    return response.writeHead(202).end();
  }
  const job = await app.jobs.get("answer", id);
  if (job === undefined) return response.writeHead(404).end();
  const body = JSON.stringify({ state: job.state, result: job.result });
  return response.writeHead(200, { "content-type": "application/json" }).end(body);
}

const server = createServer((request, response) => {
  route(request, response).catch((error) => {
    console.error(`${request.method} ${request.url}: ${error}`);
    if (response.headersSent) response.destroy();
    else response.writeHead(503).end();
  });
}).listen(Number(PORT), HOST, () => console.log(`serving at http://${HOST}:${PORT}/`));
