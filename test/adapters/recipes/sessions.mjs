// biome-ignore-all lint/correctness/noUnresolvedImports: recipes.full.ts installs and writes these modules
import assert from "node:assert/strict";
import { EventEmitter, once } from "node:events";
import express from "express";
import session from "express-session";
import { open } from "viewstamp";
import { sessionStore } from "./session-store.js";

const app = await open({ data: "./data" });
/** Runs once, between the store's next read and what follows it. */
let afterRead;
async function get(key) {
  const [found, interruption] = [await app.kv.get(key), afterRead];
  afterRead = undefined;
  await interruption?.();
  return found;
}
const store = sessionStore({ ...app.kv, get });
const slow = new EventEmitter();
const server = express()
  .use(session({ store, secret: "of the test", resave: false, saveUninitialized: false }))
  .get("/login", (request, response) =>
    request.session.regenerate(() => {
      request.session.user = "ada";
      if (request.query.maxAge) request.session.cookie.maxAge = Number(request.query.maxAge);
      response.end();
    }),
  )
  .get("/user", (request, response) => response.end(request.session.user ?? "none"))
  .get("/logout", (request, response) => request.session.destroy(() => response.end()))
  .get("/slow", (request, response) => {
    if (request.query.changes === "true") request.session.user = "bea";
    slow.emit("request", () => response.end());
  })
  .listen(0, "127.0.0.1");
await once(server, "listening");

async function login(query = "") {
  const url = `http://127.0.0.1:${server.address().port}`;
  const response = await fetch(`${url}/login${query}`);
  await response.text();
  const [cookie] = response.headers.get("set-cookie").split(";");
  const visit = async (path) => (await fetch(url + path, { headers: { cookie } })).text();
  return { visit, id: /s%3A([^.]+)/.exec(cookie)[1] };
}

async function begin(visit, changes) {
  const [arrival, ended] = [once(slow, "request"), visit(`/slow?changes=${changes}`)];
  const [end] = await arrival;
  return () => end() && ended;
}

// The overlapping request ends with `set` if it changes the session, and otherwise with `touch`.
for (const changes of [false, true])
  for (const logout of ["never", "before the store reads", "after the store has read"]) {
    const { visit } = await login();
    const finish = await begin(visit, changes);
    if (logout === "before the store reads") await visit("/logout");
    if (logout === "after the store has read") afterRead = () => visit("/logout");
    await finish();
    const expected = logout !== "never" ? "none" : changes ? "bea" : "ada";
    assert.equal(await visit("/user"), expected, `${logout}, ${changes}`);
  }

// A touch neither undoes a change nor makes it fail.
for (const changesFirst of [false, true]) {
  const { visit } = await login();
  const [first, second] = [await begin(visit, changesFirst), await begin(visit, !changesFirst)];
  afterRead = second;
  await first();
  assert.equal(await visit("/user"), "bea");
}

const { visit, id } = await login("?maxAge=600000");
const key = `sessions/${id}`;
await app.kv.put({ key, value: (await app.kv.get(key)).value, ttlMs: 100_000 });
await visit("/user");
const { expiresInMs: ttlMs } = await app.kv.getWithTtl(key);
assert.ok(ttlMs > 100_000 && ttlMs <= 600_000, `a request renews the session, but it has ${ttlMs} ms`);
// `request.session.destroy()` passes no callback.
store.destroy("unknown", undefined);
assert.equal(await app.kv.get("sessions/unknown"), undefined);

server.close().closeAllConnections();
await app.close();
console.log("passed");
