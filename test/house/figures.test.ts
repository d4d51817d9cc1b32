// The limits and defaults that the reference states are those of the code. To check one more, add a line to its page
// below.

import { test } from "uvu";
import * as assert from "uvu/assert";
import { CORE_OPTIONS, CORE_DEFAULTS as core, DEFAULT_HOLD_MS } from "../../src/kernel/protocol/options.ts";
import { DRIVER_LIMITS as driver } from "../../src/kernel/replica/contract.ts";
import { coreMemoryDefaults } from "../../src/kernel/replica/setup/memory-defaults.ts";
import { RETAINED_MS } from "../../src/services/jobs/machine/limits.ts";
import { WORK_RESERVE } from "../../src/services/jobs/machine/quota/shares.ts";
import { semaphoreName } from "../../src/services/locks/machine/names.ts";
import { LOCK_RESERVES } from "../../src/services/locks/machine/reserves.ts";
import { constantsOf, disagreements, figuresIn, plainText, read, says } from "./figures.ts";

const src = (path: string) => constantsOf(`src/${path}.ts`);
const client = src("kernel/client/options");
const flights = src("services/locks/machine/flights");
const jobs = src("services/jobs/machine/limits");
const kv = src("services/kv/values");
const kvHistory = src("services/kv/history");
const kvMachine = src("services/kv/machine");
const kvSchemas = src("services/kv/schemas");
const kvPins = src("services/kv/pinned-scans");
const leases = src("hosting/http/api/leases");
const locks = src("services/locks/machine/messages");
const lockCache = src("services/locks/client/options");
const mirror = src("services/kv/client/mirror");
const outbox = src("services/jobs/machine/outbox");
const simulation = src("testing/simulator/simulate-options");
const values = src("kernel/protocol/codec/values");
const webSocket = constantsOf("transports/websocket/options.ts");
const maxOnceClaims = src("services/locks/machine/once")("MAX_CLAIMS");
const clientDefault = (option: string) => client(`${option}: .*fallback`);

/** On a heap of this size, `snapshotEveryEntries` needs no rounding. */
const HEAP_BYTES = 192 * 2 ** 20;
const small = coreMemoryDefaults(HEAP_BYTES);

const CLAIMS = {
  "reference/options": [
    says`| dataWaitMs | ${src("hosting/host/settings")("DATA_WAIT_MS")} |`,
    says`| graceMs | ${src("kernel/client/last-writes")("DEFAULT_GRACE_MS")} |`,
    says`| id | required | Up to ${src("kernel/protocol/option-checks")("MAX_ID_LENGTH")} letters`,
    says`| heartbeatMs | ${core.heartbeatMs} |`,
    says`| suspectMs | ${core.suspectMs} |`,
    says`| minSuspectMs | ${core.minSuspectMs}, …|…At least ${CORE_OPTIONS.minSuspectMs.range[0]}.`,
    says`| upgradeAfterMs | ${DEFAULT_HOLD_MS} for new built-in versions`,
    says`| slowNodeMs | ${core.slowNodeMs} | A node that stays ${src("kernel/config/pace")("SLOW_FACTOR")} times slower`,
    says`| driftPercent | ${core.driftPercent} |`,
    says`| minSessionTtlMs, maxSessionTtlMs | ${core.minSessionTtlMs}, ${core.maxSessionTtlMs} |`,
    says`| snapshotEveryBytes | ${core.snapshotEveryBytes} |`,
    says`| snapshotEveryEntries | one per ${HEAP_BYTES / small.snapshotEveryEntries} of`,
    says`| maxInvokeBytes, maxInFlightBytes | ${core.maxInvokeBytes}, ${core.maxInFlightBytes} |`,
    says`| onTrouble | …after ${src("kernel/client/connection/outage-watch")("WARN_AFTER_MS")} | …after ${src("kernel/client/connection/outage-watch")("REPORT_AFTER_MS")} without`,
    says`| sessionTtlMs | ${clientDefault("sessionTtlMs")} |`,
    says`| timeoutMs | ${clientDefault("timeoutMs")} |`,
    says`| maxOutstanding | ${clientDefault("maxOutstanding")} | …at most ${core.maxSessionReplies / 2 - 1}. `,
    says`| silenceMs | ${clientDefault("silenceMs")} |`,
    says`| closeMs | ${clientDefault("closeMs")} |`,
    says`| owner | "" | …up to ${locks("MAX_OWNER_LENGTH")} characters`,
    says`fails or takes ${src("kernel/client/connection/authentication")("FETCH_TIMEOUT_MS")}.`,
    says`| cache.minReuses | ${lockCache("minReuses")} |`,
    says`| cache.idleMs | ${lockCache("idleMs")} |`,
    says`| cache.size | ${lockCache("size")} |`,
    says`| maxStaleMs of kv.mirror | ${mirror("DEFAULT_MAX_STALE_MS")} |…At least ${mirror("MIN_STALE_MS")}.`,
    says`| timeoutMs of mirror.sync | ${mirror("DEFAULT_SYNC_MS")} |`,
    says`| timeoutMs of edgeClient | ${src("entry/edge")("timeoutMs")} |…At most ${src("services/edge/checks")("MAX_CALL_MS")}.`,
    says`| silenceMs of edgeClient | ${src("entry/edge")("silenceMs")} |`,
    says`| ttlMs of an edge lock | ${src("services/edge/locks")("DEFAULT_TTL_MS")} |`,
    says`| timeoutMs of an edge lock | none |…At most ${src("services/edge/locks")("MAX_WAIT_MS")}.`,
    says`Socket.IO adapter | ${src("adapters/socket.io")("heartbeatInterval")} |`,
    says`| handlerWaitMs of openTest | ${src("entry/testing")("handlerWaitMs")} |`,
    says`| timeoutMs of openTest | ${src("entry/testing")("timeoutMs")} |`,
    says`| seeds, rounds of simulate | ${simulation("DEFAULT_SEEDS")}, ${simulation("DEFAULT_ROUNDS")} |`,
    says`| dialTimeoutMs | ${webSocket("dialTimeoutMs")} |`,
    says`DNS has ${constantsOf("transports/websocket/connection.ts")("DNS_TIMEOUT_MS")} of its own`,
    says`| closeTimeoutMs | ${webSocket("closeTimeoutMs")} |`,
    says`| probeMs | ${webSocket("probeMs")} |`,
    says`| idleTimeoutMs | ${webSocket("idleTimeoutMs")} |`,
  ],
  "guides/adapters": [
    says`A value may have ${kv("MAX_VALUE_BYTES") / 2} characters, …under ${kv("MAX_VALUE_BYTES")} as`,
  ],
  "reference/client": [says`It has 1 to ${src("kernel/protocol/subject")("MAX_SUBJECT_LENGTH")} characters`],
  "reference/kv": [
    says`Any string of up to ${kv("MAX_KEY_LENGTH")} characters`,
    says`A string of up to ${kv("MAX_VALUE_BYTES") / 2} characters, or up to ${kv("MAX_VALUE_BYTES")} of bytes`,
  ],
  "reference/limits": [
    says`running jobs | They have used a reserve of ${WORK_RESERVE.share} above`,
    says`leases | They have used a reserve of ${LOCK_RESERVES.requests.share} above`,
    says`The commit waits for up to ${src("services/jobs/client/timeouts")("quotaWaitMs")},`,
    says`| maxSessions | ${core.maxSessions} |`,
    says`| maxSubscriptions | ${core.maxSubscriptions} |`,
    says`| maxClients | ${driver.maxClients}, …|…have ${src("kernel/replica/net/clients")("OPERATOR_CONNECTIONS")} extra`,
    says`| maxBodyBytes | ${core.maxBodyBytes} |`,
    says`| maxPendingEntries, maxPendingBytes | ${core.maxPendingEntries}, ${core.maxPendingBytes} |`,
    says`| maxSessionReplies | ${core.maxSessionReplies} |`,
    says`| maxRetainedReplyBytes | ${core.maxRetainedReplyBytes} |`,

    says`or singleFlight | ${locks("MAX_NAME_LENGTH")} characters; ${locks("MAX_NAME_LENGTH") - semaphoreName("").length} for`,
    says`| locks that one client holds or waits for | ${locks("MAX_REQUESTS_PER_SESSION")} |`,
    says`| names in one acquireAll; … | ${locks("MAX_GROUP")} |`,
    says`steals waiting for one lock | ${src("services/locks/machine/requests")("MAX_QUEUED_STEALS")} |`,
    says`| permits of a semaphore | ${locks("MAX_PERMITS")} |`,
    says`| lockDelayMs | ${locks("MAX_LOCK_DELAY_MS")} |`,
    says`| ttlMs of runOnce and singleFlight | ${locks("MAX_ONCE_TTL_MS")} |`,
    says`| unexpired claims of runOnce | ${maxOnceClaims} |`,
    says`| keys of singleFlight | ${flights("MAX_FLIGHTS")}, with ${flights("MAX_CALLERS_PER_FLIGHT")} waiting`,
    says`in the edge client | ${src("services/edge/locks")("MAX_PATH_LENGTH")} as`,
    says`| a result of singleFlight | ${src("services/locks/machine/flight-messages")("MAX_RESULT_BYTES")} |`,

    says`| a key | ${kv("MAX_KEY_LENGTH")} characters`,
    says`| a value | ${kv("MAX_VALUE_BYTES")} of bytes, or a string of ${kv("MAX_VALUE_BYTES") / 2} characters`,
    says`a channel's message | ${kv("MAX_VALUE_BYTES")} of bytes, or ${kv("MAX_VALUE_BYTES") / 2} characters of JSON`,
    says`| a key's ttlMs | ${kv("MAX_TTL_MS")} |`,
    says`| one transact | ${kvSchemas("MAX_BATCH")} checks and ${kvSchemas("MAX_BATCH")} writes`,
    says`| one commit | ${src("services/commit/calls")("MAX_COMMIT_ITEMS")} items`,
    says`| one getMany | ${kvSchemas("MAX_BATCH")} keys and ${kvMachine("MAX_GET_MANY_BYTES")} of values`,
    says`| a page of list | ${src("services/kv/pages")("MAX_PAGE_ENTRIES")} entries or about ${src("services/kv/pages")("MAX_LIST_BYTES")} |`,
    says`| list without limit | ${src("services/kv/client/whole")("MAX_LISTING_BYTES")} |`,
    says`page to page | ${kvPins("MAX_PINS")}, with ${kvPins("MAX_PINNED_BYTES")} of old values in all, each for ${kvPins("PIN_IDLE_MS")} without`,
    says`batch of deletePrefix | ${src("services/kv/state")("MAX_DELETES")} keys`,
    says`a watch resumes | ${kvHistory("MAX_HISTORY_CHANGES")} changes or ${kvHistory("MAX_HISTORY_BYTES")} |`,
    says`| a channel's name | ${src("services/channels/messages")("MAX_NAME_LENGTH")} characters`,
    says`keeps a message | ${src("services/channels/messages")("MESSAGE_TTL_MS")} |`,
    says`unsent messages | ${src("services/channels/outbox")("MAX_WAITING_BYTES")} |`,

    says`| attempts | ${jobs("DEFAULT_ATTEMPTS")} for a job`,
    says`| backoffMs, undoBackoffMs | ${jobs("DEFAULT_BACKOFF_MS")} |`,
    says`| maxBackoffMs | ${jobs("MAX_DOUBLED_BACKOFF_MS")}, or`,
    says`| undoAttempts | ${jobs("DEFAULT_UNDO_ATTEMPTS")}, which`,
    says`| debounce.maxMs | ${jobs("DEBOUNCE_CAP_FACTOR")} times`,
    says`| a worker's concurrency | ${src("services/jobs/client/client")("concurrency")} |`,
    says`cancelled jobs | ${RETAINED_MS.done}, for at most ${jobs("RETAINED_JOBS")} jobs or ${jobs("RETAINED_BYTES")} of`,
    says`cancelled jobs | ${RETAINED_MS.cancelled}, for`,
    says`| retention of failed jobs | ${RETAINED_MS.failed} |`,
    says`a message | ${jobs("MAX_VALUE_BYTES") - 1024} each, nested at most ${jobs("MAX_VALUE_DEPTH")} levels`,
    says`and stream together | ${jobs("MAX_JOB_BYTES")} |`,
    says`that a machine adds | ${jobs("MAX_DATA_BYTES")} |`,
    says`group or schedule | ${jobs("MAX_NAME_LENGTH")} characters`,
    says`id or key | ${jobs("MAX_ID_LENGTH")} characters`,
    says`a step or message | ${jobs("MAX_STEP_NAME_LENGTH")} characters`,
    says`| a job's tags | ${jobs("MAX_TAGS")}, of ${jobs("MAX_TAG_LENGTH")} characters`,
    says`stored errors | the last ${jobs("KEPT_FAILURES")}, cut to ${jobs("MAX_ERROR_LENGTH")} characters`,
    says`| a job's progress | ${jobs("MAX_PROGRESS_BYTES")} |`,
    says`| a job's unread messages | ${jobs("MAX_MESSAGES")} |`,
    says`waits and children | ${jobs("MAX_CALLS")} |`,
    says`two more with an undo | ${jobs("MAX_RECORDS")} |`,
    says`while one step runs | ${jobs("MAX_UNSETTLED_BATCHES")} |`,
    says`is sure to keep | ${jobs("SHOWN_RESULT_BYTES")} bytes`,
    says`| generations of children | ${jobs("MAX_GENERATIONS")} |`,
    says`the reply to a job.call | ${jobs("MAX_CALL_REPLY_BYTES")}, or half`,
    says`| queues | ${jobs("MAX_QUEUES")} |`,
    says`| schedules | ${jobs("MAX_SCHEDULES")} |`,
    says`everyMs | at least ${jobs("MIN_EVERY_MS")} |`,
    says`misses a slot | ${jobs("MISSED_AFTER_MS")} |`,
    says`| workers of one client | ${jobs("MAX_WORKERS_PER_SESSION")}, with a concurrency of ${jobs("MAX_CONCURRENCY")} each`,
    says`a client buffers | ${src("kernel/client/write-queue")("MAX_WAITING_CALLS")} or ${src("kernel/client/write-queue")("MAX_WAITING_BYTES")} |`,
    says`| ${jobs("MAX_FOLLOWERS_PER_JOB")} clients for one job, ${jobs("MAX_FOLLOWS_PER_SESSION")} jobs for one client, ${jobs("MAX_FOLLOWS")} in all`,
    says`its worker's close | ${src("services/jobs/client/timeouts")("stragglerMs")} |`,
    says`its worker's close | ${jobs("KEPT_KEY_MS")} |`,

    says`besides its tables | ${src("kernel/machine/tables/table-state")("MAX_FIELD_BYTES")} together`,
    says`| nesting of a row or state | ${values("STATE_DEPTH")} levels`,
    says`| nesting of a call, reply or notice | ${values("MAX_DEPTH")} levels`,
    says`| empty slots of arrays | ${values("MAX_HOLES")} in an input, ${src("kernel/util/holes")("MAX_KEPT_HOLES")} in`,
    says`one command adds | ${outbox("MAX_JOBS_PER_STEP")} jobs or ${outbox("MAX_JOB_BYTES_PER_STEP")} |`,
    says`cannot add more | ${outbox("MAX_BACKLOG_BYTES")} |`,

    says`| a secret | at least ${src("kernel/auth/secrets")("MIN_SECRET_LENGTH")} characters`,
    says`accepts at once | ${src("kernel/auth/secrets")("MAX_SECRETS")} |`,
    says`| a credential | ${src("kernel/auth/credentials")("MAX_CREDENTIAL_LENGTH")} characters`,
    says`of a transport | ${src("kernel/protocol/transport")("MAX_FRAME_BYTES")} |`,
    says`request of the edge client | ${src("kernel/client/http/batches")("MAX_BATCH_CALLS")} |`,
    says`| unread data for one connection | ${driver.maxQueuedBytes} |`,
    says`| backups in progress | ${src("kernel/rsm/snapshots/exports")("MAX_EXPORTS")} |`,
    says`| HTTP calls in flight… | ${src("hosting/http/api/upstream")("MAX_OUTSTANDING")} |`,
    says`if you use dates | ${src("kernel/rsm/calendar/agreement")("AGREEMENT_MS")} |`,

    says`| a lease's ttlMs | ${leases("DEFAULT_TTL_MS")} by default`,
    says`waitMs | 0 by default, and at most ${leases("MAX_WAIT_MS")} |`,
    says`even with waitMs: 0 | ${leases("CACHE_ANSWER_MS")} |`,
    says`| an idempotency key | ${src("hosting/http/api/answer-budget")("MAX_KEY_LENGTH")} characters`,
    says`headers of a request | ${constantsOf("transports/websocket/listener.ts")("MAX_HEADER_BYTES")} |`,
    says`or prune changes | ${jobs("MAX_BATCH")} |`,
  ],
  "reference/errors": [says`refuses to run it for ${src("kernel/rsm/reads/slow-queries")("FORGET_MS")}.`],
  "reference/metrics": [says`The first ${src("hosting/http/queue-metrics")("MAX_LABELLED_QUEUES")} queues`],
  "reference/http-api": [
    says`the same answer again for ${src("hosting/http/api/caller")("KEY_TTL_MS")},`,
    says`did not answer within ${src("hosting/http/api/upstream")("TIMEOUT_MS")}.`,
  ],
};

for (const [page, claims] of Object.entries(CLAIMS))
  test(`${page} states the code's figures`, () => assert.equal(disagreements(read(`docs/${page}.md`), claims), []));

test("every default and limit in the tables of options and limits is checked", () => {
  for (const page of ["reference/options", "reference/limits"]) {
    const rows = read(`docs/${page}.md`).match(/^\|[^|]*\|[^|]*\d.*/gm) ?? [];
    assert.ok(rows.length > 10);
    const unchecked = rows.filter((row) => !CLAIMS[page].some((claim) => figuresIn(plainText(row), claim)));
    assert.equal(unchecked, []);
  }
});

test("the README's figures are those of the benchmarks", () => {
  const sections = read("docs/reference/benchmarks.md").split(/^## (?:A )?/m);
  const ratioOf = (rival, work) =>
    sections
      .find((section) => section.startsWith(`${rival}\n`))
      .split("\n")
      .find((row) => row.startsWith(`| ${work} |`))
      .split("|")
      .at(-2);
  const rows = [
    ["etcd", "locks a second, 64 in flight"],
    ["Redlock", "locks a second, 64 in flight"],
    ["etcd", "ms for a quiet lock and unlock, after 10,000 calls"],
    ["etcd", "ms of pause when the primary is killed"],
    ["Durable Object", "bids a second, 1,000 watchers, 64 in flight"],
    ["Durable Object", "bids a second, 1,000 watchers, 1 in flight"],
    ["BullMQ", "one node, 3 steps, 64 in flight"],
    ["BullMQ", "one node, 3 steps, 1 in flight"],
  ];
  assert.equal(
    read("README.md").match(/\|[^|]*\| [\d.]+ × \|$/gm),
    rows.map(([rival, work]) => `| ${rival} |${ratioOf(rival, work)}|`),
  );
});

test("every option of the core has a row", () => {
  const names = ["options", "limits"].flatMap((page) => read(`docs/reference/${page}.md`).match(/^\|[^|]*/gm)).join();
  assert.equal(
    Object.keys(CORE_OPTIONS).filter((name) => !names.includes(`\`${name}\``)),
    [],
  );
});

test("another figure, another unit, other words and an ambiguous constant are found", () => {
  const constant = constantsOf("a.ts", "const KIB = 1024; const MAX: number = 2 * KIB; f({ n: 1 }, { n: 2 });");
  const claims = [says`| size | ${constant("MAX")} |`];
  assert.equal(disagreements("| `size` | 2 KiB |", claims), []);
  assert.equal(disagreements("| [size](a.md) | 2,048 |", claims), []);
  for (const page of ["| size | 3 KiB |", "| size | 2 MiB |", "| size | 12,048 |", "| length | 2 KiB |"])
    assert.is(disagreements(page, claims).length, 1, page);
  assert.throws(() => constant("n"), /2 values/);
});

test.run();
