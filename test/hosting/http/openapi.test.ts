// Users generate clients from the OpenAPI document, so what a release has described must stay.
// released-openapi.json is the newest release's /v1/openapi.json.
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { PAGE, withRoutes } from "../../../scripts/http-routes.ts";
import { openApi } from "../../../src/hosting/http/api/openapi.ts";
import { DESCRIPTIONS } from "../../../src/hosting/http/api/openapi-text.ts";
import { root } from "../../runtimes.ts";

/** The paths at which `now` differs other than by additions or in prose. A list of required fields may not grow. */
function breaks(released, now, path = "") {
  if (typeof released === "string" && /\.(description|summary)$/.test(path)) return [];
  if (typeof released !== "object" || now === undefined || path.endsWith(".required"))
    return JSON.stringify(released) === JSON.stringify(now) ? [] : [path];
  const keys = new Set([...Object.keys(released), "required"]);
  return [...keys].flatMap((key) => breaks(released[key], now[key], `${path}.${key}`));
}

test("the document only adds to the released one", () => {
  const released = JSON.parse(readFileSync(join(root, "test/compat/released-openapi.json"), "utf8"));
  // A job's retry options have no default, because a generated client would send it and override the queue's policy.
  const found = breaks(released, openApi()).filter((path) => !/\.(attempts|backoffMs)\.default$/.test(path));
  assert.equal(found, []);
});

test("the manual's table of routes is current", () => {
  const page = readFileSync(PAGE, "utf8");
  assert.fixture(page, withRoutes(page), "run node -C viewstamp-source scripts/http-routes.ts");
});

test("every description belongs to an operation", () => {
  const text = JSON.stringify(openApi());
  assert.equal(
    Object.keys(DESCRIPTIONS).filter((id) => !text.includes(`"operationId":"${id}"`)),
    [],
  );
});

test("no list of required fields is empty, which validators refuse", () => {
  assert.not.match(JSON.stringify(openApi()), '"required":[]');
});

test("a removed field, a changed type and a new requirement are reported", () => {
  const released = { properties: { a: { type: "string", description: "A." }, b: { type: "string" } } };
  const now = { properties: { a: { type: "integer", description: "An a." }, c: {} }, required: ["c"] };
  assert.equal(breaks(released, now), [".properties.a.type", ".properties.b", ".required"]);
});

test.run();
