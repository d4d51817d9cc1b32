// The recipes of docs/recipes/libraries.md, as printed, on the tarball and with the real libraries. Each of
// the programs in recipes/ uses them in a user's project.
import { cpSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { readFile } from "../house/source.ts";
import { Project } from "../package/project.ts";
import { root } from "../runtimes.ts";

const project = new Project();
const libraries = ["graphql@17", "@trpc/server@11", "express@5", "express-session@1"];
project.installPackage(...libraries, "socket.io@4.8", "socket.io-client@4.8");
project.run("npm", ["pkg", "set", "type=module"]);
cpSync(join(root, "test/adapters/recipes"), project.folder, { recursive: true });

const page = readFile("docs/recipes/libraries.md");
const blocks = [...page.matchAll(/^```[jt]s\n(.*?)^```$/gms)].map(([, code]) => code);
const printed = (text) => blocks.find((code) => code.includes(text));
project.write({
  "orders.ts": printed("// orders.ts"),
  "schema.js": printed("// schema.js"),
  "router.js": printed("// router.js"),
  "session-store.js": printed("// session-store.js"),
  "worker.ts": printed("app.jobs.work("),
});

/** Runs a program in a folder of its own, where `./data` is new. */
function run(name) {
  project.write({ [`${name}/.keep`]: "" });
  assert.match(project.run(process.execPath, [`../${name}.mjs`], join(project.folder, name)), /^passed$/m);
}

test("a channel's iterator feeds GraphQL and tRPC, and ends with its client or the process", () => {
  run("iterators");
});

test("a session store keeps a user logged out although a request overlaps the logout", () => {
  run("sessions");
});

test("the session store answers as MemoryStore does, under the options of express-session", () => {
  run("session-options");
});

test("a worker without a port emits to a server's sockets, and stops on SIGTERM", () => {
  run("emitting");
});

test("an old socket.io-adapter is named as the cause, for import and require", () => {
  const program = (load) => `(async () => (${load}("viewstamp/adapters/socket.io")).createAdapter({ transact() {} }))()
    .then(() => console.log("accepted"), (error) => console.log(error.code, error.message))`;
  for (const version of ["2.5.2", "2.5.3", "2.5.4"]) {
    project.install(`socket.io-adapter@${version}`);
    const expected = version === "2.5.4" ? /^accepted/ : /^InvalidOptions .*older than 2\.5\.4.*npm update/;
    for (const load of ["await import", "require"]) assert.match(project.node("-e", program(load)), expected);
  }
});

test.run();
