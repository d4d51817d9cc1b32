// An attempt counts as not run only on evidence, because `outcomeUnknown` is derived from that.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { STATUSES } from "../../../src/services/common/http-statuses.ts";
import { classifyFetchError, classifyResponse } from "../../../src/services/edge/responses.ts";

const verdictOf = (status, text) => classifyResponse({ status, headers: new Headers() }, text);

test("a proxy's response is retried and may have run, unless it refuses the size", () => {
  for (let status = 201; status < 600; status++)
    for (const text of ["", "<html>", "null", '{"code":"BadGateway"}', '{"code":"constructor"}']) {
      const { type, mayHaveRun } = verdictOf(status, text);
      assert.equal([type, mayHaveRun], [413, 414, 431].includes(status) ? ["error", false] : ["retry", true]);
    }
  assert.is(verdictOf(200, '{"cut').mayHaveRun, true);
});

test("a node's error may have run if it says so, or is internal", () => {
  const settling = { LockUnavailable: "answer", LockLost: "answer", Fenced: "refusal" };
  for (const [code, status] of Object.entries(STATUSES))
    for (const outcomeUnknown of [true, false]) {
      const { type, mayHaveRun } = verdictOf(status, JSON.stringify({ code, outcomeUnknown }));
      if (code in settling) assert.is(type, settling[code]);
      else assert.is(mayHaveRun, outcomeUnknown || code === "Internal", code);
    }
});

test("a failed fetch may have run unless it never connected, whatever the path says", () => {
  const target = "http://a/v1/locks/ECONNREFUSED";
  const causes = [{ code: "ECONNREFUSED" }, { code: "CERT_HAS_EXPIRED" }, { code: "ECONNRESET" }, `reset: ${target}`];
  assert.equal(
    causes.map((cause) => classifyFetchError({ cause }, target, "http://a").mayHaveRun),
    [false, false, true, true],
  );
});

test.run();
