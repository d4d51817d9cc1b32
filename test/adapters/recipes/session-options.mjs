// biome-ignore-all lint/correctness/noUnresolvedImports: recipes.full.ts installs and writes these modules
// The same visits to two servers, one with the recipe's store and one with MemoryStore, on a clock that the test moves.
import assert from "node:assert/strict";
import { once } from "node:events";
import { mock } from "node:test";
import express from "express";
import session from "express-session";
import { openTest } from "viewstamp/testing";
import { sessionStore } from "./session-store.js";

const MINUTE_MS = 60_000;
const HOUR_MS = 60 * MINUTE_MS;
const START = Date.UTC(2030, 0, 1);
const hourly = { maxAge: HOUR_MS };

const OPTIONS = {
  defaults: {},
  maxAge: { cookie: hourly },
  "a fractional maxAge": { cookie: { maxAge: HOUR_MS + 0.5 } },
  "a maxAge of ten years": { cookie: { maxAge: 87_600 * HOUR_MS } },
  "a maxAge of 0": { cookie: { maxAge: 0 } },
  "a maxAge of null": { cookie: { maxAge: null } },
  expires: { cookie: { expires: new Date(START + HOUR_MS) } },
  "expires: false": { cookie: { expires: false } },
  "a function for the cookie": { cookie: () => hourly },
  attributes: { cookie: { ...hourly, domain: "shop.test", httpOnly: false, priority: "high", sameSite: "strict" } },
  "a proxy": { proxy: true, cookie: { ...hourly, secure: "auto", partitioned: true } },
  "genid, name and secrets": { genid: () => `ü/${crypto.randomUUID()}`, name: "id", secret: ["new", "old"] },
  rolling: { rolling: true, cookie: hourly },
  resave: { resave: true, cookie: hourly },
  saveUninitialized: { saveUninitialized: true, cookie: hourly },
  unset: { unset: "destroy", cookie: hourly },
};

/** Each runs in a request of a logged-in user. */
const ACTIONS = {
  nothing() {},
  change: ({ session }) => void (session.user = "bea"),
  "expires = false": ({ session }) => void (session.cookie.expires = false),
  "a longer maxAge": ({ session }) => void (session.cookie.maxAge = 3 * HOUR_MS),
  touch: ({ session }) => void session.touch(),
  unset: (request) => void (request.session = null),
  ...Object.fromEntries(
    ["save", "reload", "regenerate", "destroy"].map((name) => [
      name,
      ({ session }) => new Promise((resolve) => session[name](resolve)),
    ]),
  ),
};

let middleware;
const server = express()
  .use((...args) => middleware(...args))
  .get("/login", (request, response) => {
    request.session.user = "ada";
    if (request.query.action === "expires = false") request.session.cookie.expires = false;
    response.end();
  })
  .get("/", async (request, response) => {
    const { user = "none", cookie } = request.session;
    const seen = `${user}, ${cookie.maxAge} of ${cookie.originalMaxAge} ms`;
    await ACTIONS[request.query.action](request);
    response.end(seen);
  })
  .listen(0, "127.0.0.1");
await once(server, "listening");
mock.timers.enable({ apis: ["Date"] });

/** What a user sees that outstays the first cookie, acts, and then stays away for longer and longer. */
async function visits(storeOf, options, action) {
  mock.timers.setTime(START);
  const app = await openTest({ now: new Date(START) });
  const store = storeOf(app.kv);
  middleware = session({ store, secret: "of the test", resave: false, saveUninitialized: false, ...options });
  const headers = { "X-Forwarded-Proto": "https" };
  const seen = [];
  async function visit(path, action, minutesAfter) {
    const url = `http://127.0.0.1:${server.address().port}${path}?${new URLSearchParams({ action })}`;
    const response = await fetch(url, { headers });
    const [cookie, ...attributes] = response.headers.get("set-cookie")?.split(";") ?? [];
    if (cookie !== undefined) headers.cookie = cookie;
    seen.push(`${response.status} ${await response.text()};${attributes}`);
    mock.timers.tick(minutesAfter * MINUTE_MS);
    await app.advance(minutesAfter * MINUTE_MS);
  }
  await visit("/login", action, 40);
  await visit("/", "nothing", 40);
  await visit("/", action, 40);
  for (const minutes of [90, 240, 0]) await visit("/", "nothing", minutes);
  await app.close();
  return seen;
}

for (const [name, options] of Object.entries(OPTIONS))
  for (const action of Object.keys(ACTIONS)) {
    const expected = await visits(() => new session.MemoryStore(), options, action);
    assert.deepEqual(
      { name, action, seen: await visits(sessionStore, options, action) },
      { name, action, seen: expected },
    );
    if (name === "rolling" && action === "nothing")
      assert.deepEqual(
        expected.slice(1).map((line) => line.includes("ada")),
        [true, true, true, false, false],
      );
  }

server.close().closeAllConnections();
console.log("passed");
