// The limits and defaults that the manual states are those of the code. To check one more, add a line to its page
// below.

import { test } from "uvu";
import * as assert from "uvu/assert";
import { HEAP_SHARES } from "../../src/kernel/protocol/heap-shares.ts";
import { CORE_OPTIONS, CORE_DEFAULTS as core, DEFAULT_HOLD_MS } from "../../src/kernel/protocol/options.ts";
import { DRIVER_LIMITS as driver } from "../../src/kernel/replica/contract.ts";
import { coreMemoryDefaults, driverMemoryDefaults } from "../../src/kernel/replica/setup/memory-defaults.ts";
import { RETAINED_MS } from "../../src/services/jobs/machine/limits.ts";
import { DROPPABLE_SHARE, SHORTAGE, WORK_RESERVE } from "../../src/services/jobs/machine/quota/shares.ts";
import { semaphoreName } from "../../src/services/locks/machine/names.ts";
import { LOCK_RESERVES } from "../../src/services/locks/machine/reserves.ts";
import { constantsOf, disagreements, figuresIn, plainText, read, says } from "./figures.ts";

const src = (path: string) => constantsOf(`src/${path}.ts`);
const client = src("kernel/client/options");
const connections = src("kernel/replica/net/connection-limits");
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
const memory = src("kernel/replica/setup/memory-defaults");
const mirror = src("services/kv/client/mirror");
const requestMemory = src("hosting/http/api/request-memory");
const values = src("kernel/protocol/codec/values");
const webSocket = constantsOf("transports/websocket/options.ts");
const maxOnceClaims = src("services/locks/machine/once")("MAX_CLAIMS");
const clientDefault = (option: string) => client(`${option}: .*fallback`);

/** On a heap of this size, every default that depends on it is between its floor and its ceiling. */
const HEAP_BYTES = 192 * 2 ** 20;
const small = { ...coreMemoryDefaults(HEAP_BYTES), ...driverMemoryDefaults(HEAP_BYTES) };
const tiny = { ...coreMemoryDefaults(0), ...driverMemoryDefaults(0) };
const shareOf = (limit: string, each?: string) => (small[limit] * (each ? memory(each) : 1)) / HEAP_BYTES;

const CLAIMS = {
  "guides/adapters": [
    says`waits up to ${src("adapters/socket.io")("CLOSE_WAIT_MS")} for`,
    says`after ${src("adapters/socket.io/roster")("CLUSTER_WAIT_MS")} without the cluster`,
    says`at most ${kv("MAX_VALUE_BYTES") / 2} characters`,
  ],
  "guides/channels": [
    says`keeps each message for ${src("services/channels/messages")("MESSAGE_TTL_MS")}`,
    says`A name has at most ${src("services/channels/messages")("MAX_NAME_LENGTH")} characters`,
    says`${src("services/channels/outbox")("MAX_WAITING_BYTES")} of messages already wait`,
    says`at most ${kv("MAX_VALUE_BYTES") / 2} characters of JSON, or ${kv("MAX_VALUE_BYTES")} of bytes`,
  ],
  "guides/shutdown": [
    says`a *grace period* of ${src("kernel/client/last-writes")("DEFAULT_GRACE_MS")} to end`,
    says`callbacks still get ${src("kernel/client/last-writes")("MIN_DRAIN_MS")}.`,
  ],
  "internals/lock-protocol": [says`It waits ${src("hosting/host/leaving")("SKEW_MS")} for`],
  "internals/divergence": [
    says`at most ${src("kernel/replica/checks/state-flaws")("MAX_EXAMINED_VALUES")} values`,
    says`is due ${src("kernel/rsm/snapshots/pause-saves")("PAUSE_MS")} after`,
    says`takes at most ${src("kernel/rsm/snapshots/pause-saves")("MAX_STATE_BYTES")}.`,
    says`must leave ${src("kernel/storage/file/spare-files")("SPARE_RESERVE_BYTES")} of`,
  ],
  "internals/messages": [
    says`list up to ${src("services/gateway/calls")("MAX_ACKS")} of their keys`,
    says`at most ${kvPins("MAX_PINS")} pins, with up to ${kvPins("MAX_PINNED_BYTES")} of old values in total. A pin expires after ${kvPins("PIN_IDLE_MS")} without`,
  ],
  "internals/view-change": [says`never exceeds ${src("kernel/client/connection/dial-timer")("OUTAGE_MAX_MS")}.`],
  "internals/shared-directory": [
    says`stays out for ${src("hosting/host/sharing")("FIRST_PAUSE_MS")}, doubling up to ${src("hosting/host/sharing")("MAX_PAUSE_MS")}.`,
    says`A greeting may take ${src("hosting/host/local-socket")("GREETING_MS")} and`,
    says`beyond ${src("hosting/host/local-socket")("MAX_GREETINGS")} pending`,
  ],
  "reference/options": [
    says`| dataWaitMs | ${src("hosting/host/settings")("DATA_WAIT_MS")} |`,
    says`| graceMs | ${src("kernel/client/last-writes")("DEFAULT_GRACE_MS")} |`,
    says`| id | required | Up to ${src("kernel/protocol/option-checks")("MAX_ID_LENGTH")} letters`,
    says`| heartbeatMs | ${core.heartbeatMs} |`,
    says`| suspectMs | ${core.suspectMs} |`,
    says`| minSuspectMs | ${core.minSuspectMs}, …|…At least ${CORE_OPTIONS.minSuspectMs.range[0]}.`,
    says`| upgradeAfterMs | ${DEFAULT_HOLD_MS} for built-in versions`,
    says`| slowNodeMs | ${core.slowNodeMs} | A node that stays ${src("kernel/config/pace")("SLOW_FACTOR")} times slower`,
    says`| minCopies | ${core.minCopies}, or`,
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
    says`fails or takes ${src("kernel/client/connection/authentication")("FETCH_TIMEOUT_MS")};`,
    says`| dialTimeoutMs | ${webSocket("dialTimeoutMs")} |`,
    says`DNS has ${constantsOf("transports/websocket/connection.ts")("DNS_TIMEOUT_MS")} of its own`,
    says`| closeTimeoutMs | ${webSocket("closeTimeoutMs")} |`,
    says`| probeMs | ${webSocket("probeMs")} |`,
    says`| idleTimeoutMs | ${webSocket("idleTimeoutMs")} |`,
  ],
  "internals/memory": [
    says`only free quota, or ${DROPPABLE_SHARE} of the quota`,
    says`or ${src("hosting/setup/heap-limit")("ASSUMED_BYTES")} on Bun`,
    says`of the quota, at most ${src("hosting/http/api/answer-budget")("MAX_BUDGET_BYTES")}.`,
    says`(maxClients) | ${memory("CONNECTION_BYTES")} each…| ${shareOf("maxClients", "CONNECTION_BYTES")} |`,
    says`transport | ${memory("HANDSHAKE_BYTES")} each | ${shareOf("maxPendingHandshakes", "HANDSHAKE_BYTES")} |`,
    says`(maxSessions) | ${memory("SESSION_BYTES")} each | ${shareOf("maxSessions", "SESSION_BYTES")} |`,
    says`(maxSubscriptions) | ${memory("SUBSCRIPTION_BYTES")} each…| ${shareOf("maxSubscriptions", "SUBSCRIPTION_BYTES")} |`,
    says`(maxPendingEntries) | ${memory("PENDING_CALL_BYTES")} each | ${shareOf("maxPendingEntries", "PENDING_CALL_BYTES")}, and at least ${tiny.maxPendingEntries} calls`,
    says`(maxPendingBytes) |…| ${shareOf("maxPendingBytes")}, and at least ${tiny.maxPendingBytes} |`,
    says`| their bytes | ${shareOf("maxUnreadBytes")}, from ${tiny.maxUnreadBytes} to ${driver.maxUnreadBytes} |`,
    says`| HTTP requests in progress…: ${requestMemory("REQUEST_BYTES")} each, and ${requestMemory("BODY_COPIES")} times the body | ${HEAP_SHARES.bursts.httpRequests} |`,
    says`| events that HTTP watches… | ${HEAP_SHARES.bursts.httpEvents}, and`,
    says`Q is ${shareOf("maxStateBytes")} of the heap limit`,
    says`At most ${driver.maxBacklog} commands`,
    says`twice the limit | ${shareOf("maxRetainedReplyBytes")} |`,
    says`for every ${src("kernel/replica/net/intake")("SNAPSHOT_BYTES_PER_BYTE")} that`,
    says`passes without free quota every ${SHORTAGE.firstRecordWaitMs},`,
    says`reserves ${connections("RESERVED_FILES")} file descriptors plus ${connections("FILES_PER_NODE")} per`,
    says`may send ${connections("MAX_HANDSHAKE_BYTES")} before …must end within ${driver.helloMs}, …keeps at most ${driver.maxPendingHandshakes} connections`,
  ],
  "reference/limits": [
    says`besides its tables | ${src("kernel/machine/table-state")("MAX_FIELD_BYTES")} together`,
    says`its reserve is used up, which is ${WORK_RESERVE.share} above`,
    says`their reserve is used up, which is ${LOCK_RESERVES.requests.share} above`,
    says`two more with an undo | ${jobs("MAX_RECORDS")} |`,
    says`and stream together | ${jobs("MAX_JOB_BYTES")} |`,
    says`that a machine adds | ${jobs("MAX_DATA_BYTES")} |`,
    says`stream step began | ${jobs("MAX_UNSETTLED_BATCHES")}. Workers send half as often after each ${src("services/jobs/client/steps/streaming")("BATCHES_PER_DOUBLING")}.`,
    says`the reply to a job.call | ${jobs("MAX_CALL_REPLY_BYTES")}, or half`,
    says`a straggler does so for at most ${src("services/jobs/client/timeouts")("stragglerMs")}.`,
    says`a straggler does so for at most ${jobs("KEPT_KEY_MS")}.`,
    says`| generations of children | ${jobs("MAX_GENERATIONS")} |`,
    says`| maxSessions | ${core.maxSessions} |`,
    says`| maxSubscriptions | ${core.maxSubscriptions} |`,
    says`| maxClients | ${driver.maxClients}, …|…have ${src("kernel/replica/net/clients")("OPERATOR_CONNECTIONS")} extra`,
    says`| maxBodyBytes | ${core.maxBodyBytes} |`,
    says`| maxPendingEntries, maxPendingBytes | ${core.maxPendingEntries}, ${core.maxPendingBytes} |`,
    says`| maxSessionReplies | ${core.maxSessionReplies} |`,
    says`| maxRetainedReplyBytes | ${core.maxRetainedReplyBytes} |`,
    says`| a lock name or runOnce key | ${locks("MAX_NAME_LENGTH")} UTF-16 units; ${locks("MAX_NAME_LENGTH") - semaphoreName("").length} for`,
    says`| locks that one client holds or waits for | ${locks("MAX_REQUESTS_PER_SESSION")} |`,
    says`| names in one acquireAll; … | ${locks("MAX_GROUP")} |`,
    says`steals waiting for one lock | ${src("services/locks/machine/requests")("MAX_QUEUED_STEALS")} |`,
    says`| permits of a semaphore | ${locks("MAX_PERMITS")} |`,
    says`| lockDelayMs | ${locks("MAX_LOCK_DELAY_MS")} |`,
    says`| ttlMs of runOnce and singleFlight | ${locks("MAX_ONCE_TTL_MS")} |`,
    says`| nesting of a call, reply or notice | ${values("MAX_DEPTH")} levels`,
    says`| unread data for one connection | ${driver.maxQueuedBytes} |`,
    says`| backups in progress | ${src("kernel/rsm/snapshots/exports")("MAX_EXPORTS")} |`,
    says`| HTTP calls in flight… | ${src("hosting/http/api/upstream")("MAX_OUTSTANDING")} |`,
    says`a message | ${jobs("MAX_VALUE_BYTES") - 1024} each, nested at most ${jobs("MAX_VALUE_DEPTH")} levels`,
    says`an id or key | ${jobs("MAX_NAME_LENGTH")}; ${jobs("MAX_ID_LENGTH")} UTF-16`,
    says`| a job's tags | ${jobs("MAX_TAGS")}, of ${jobs("MAX_TAG_LENGTH")} UTF-16`,
    says`| a stored error | cut to ${jobs("MAX_ERROR_LENGTH")} UTF-16…the last ${jobs("KEPT_FAILURES")} |`,
    says`waits and children | ${jobs("MAX_CALLS")} |`,
    says`its progress | ${jobs("MAX_MESSAGES")}; ${jobs("MAX_PROGRESS_BYTES")} |`,
    says`a step or message | ${jobs("MAX_STEP_NAME_LENGTH")} UTF-16`,
    says`| queues; schedules | ${jobs("MAX_QUEUES")}; ${jobs("MAX_SCHEDULES")} |`,
    says`concurrency | ${jobs("MAX_WORKERS_PER_SESSION")}; ${jobs("MAX_CONCURRENCY")} |`,
    says`| ${jobs("MAX_FOLLOWERS_PER_JOB")} clients for one job, ${jobs("MAX_FOLLOWS_PER_SESSION")} jobs for one client, ${jobs("MAX_FOLLOWS")} in all`,
  ],
  "reference/metrics": [
    says`| locks.once_claims |…| ${maxOnceClaims} |`,
    says`| locks.flights |…| ${flights("MAX_FLIGHTS")} |`,
    says`| viewstampJobs.queues |…| ${jobs("MAX_QUEUES")} |`,
    says`| viewstampJobs.schedules |…| ${jobs("MAX_SCHEDULES")} |`,
    says`The first ${src("hosting/http/queue-metrics")("MAX_LABELLED_QUEUES")} queues`,
  ],
  "reference/http-api": [
    says`and up to ${jobs("MAX_BATCH")} jobs`,
    says`changes up to ${jobs("MAX_BATCH")} jobs`,
    says`| ttlMs | ${leases("DEFAULT_TTL_MS")} |…(${core.minSessionTtlMs}) to maxSessionTtlMs (${core.maxSessionTtlMs})`,
    says`in the queue, up to ${leases("MAX_WAIT_MS")}.…for up to ${leases("CACHE_ANSWER_MS")},`,
    says`the same answer again for ${src("hosting/http/api/caller")("KEY_TTL_MS")},`,
    says`A key has 1 to ${src("hosting/http/api/answer-budget")("MAX_KEY_LENGTH")} characters`,
    says`the headers together exceed ${constantsOf("transports/websocket/listener.ts")("MAX_HEADER_BYTES")}.`,
    says`did not answer within ${src("hosting/http/api/upstream")("TIMEOUT_MS")}.`,
    says`stays open between requests for ${webSocket("idleTimeoutMs")} (`,
  ],
  "reference/cli": [
    says`| (none) | Default ${src("cli/connection")("DEFAULT_TIMEOUT_MS")}; ${src("cli/commands/status")("NODE_TIMEOUT_MS")} for status`,
    says`--nodes N (1 to ${src("cli/commands/dev")("MAX_NODES")},`,
  ],
  "guides/testing": [
    says`| seeds | ${src("testing/simulator/simulate-options")("DEFAULT_SEEDS")} |`,
    says`| rounds | ${src("testing/simulator/simulate-options")("DEFAULT_ROUNDS")} |`,
  ],
  "guides/kv": [
    says`| key | any string of up to ${kv("MAX_KEY_LENGTH")} UTF-16`,
    says`| value | ${kv("MAX_VALUE_BYTES")} of bytes, or a string of ${kv("MAX_VALUE_BYTES") / 2} code units`,
    says`| ttlMs | a whole number from 1, up to ${kv("MAX_TTL_MS")} |`,
    says`| transact | ${kvSchemas("MAX_BATCH")} checks and ${kvSchemas("MAX_BATCH")} writes,`,
    says`| getMany | ${kvSchemas("MAX_BATCH")} keys and ${kvMachine("MAX_GET_MANY_BYTES")} of values`,
    says`| page of list | …at most ${src("services/kv/pages")("MAX_PAGE_ENTRIES")}) or about ${src("services/kv/pages")("MAX_LIST_BYTES")} |`,
    says`in atomic batches of ${src("services/kv/state")("MAX_DELETES")} keys`,
    says`refuses a listing of more than ${src("services/kv/client/whole")("MAX_LISTING_BYTES")}.`,
    says`the last ${kvHistory("MAX_HISTORY_CHANGES")} changes or ${kvHistory("MAX_HISTORY_BYTES")} in memory`,
    says`Each list may have ${src("services/commit/calls")("MAX_COMMIT_ITEMS")} items`,
  ],
  "guides/watch": [
    says`maxStaleMs (default ${mirror("DEFAULT_MAX_STALE_MS")}, at least ${mirror("MIN_STALE_MS")})`,
    says`the default limit is ${mirror("DEFAULT_SYNC_MS")}.`,
    says`runs again every ${src("kernel/rsm/reads/staleness")("TIME_STEP_MS")} (`,
    says`maxSubscriptions (${core.maxSubscriptions})`,
    says`started over ${src("services/kv/client/watch")("MAX_SNAPSHOT_ATTEMPTS")} times`,
  ],
  "guides/jobs": [
    says`each failure, up to ${jobs("MAX_DOUBLED_BACKOFF_MS")}.`,
    says`a job has ${jobs("DEFAULT_ATTEMPTS")} attempts, and the first wait is ${jobs("DEFAULT_BACKOFF_MS")}.`,
    says`after sessionTtlMs (${clientDefault("sessionTtlMs")})`,
  ],
  "guides/job-sagas": [says`is tried | ${jobs("DEFAULT_UNDO_ATTEMPTS")}, which`],
  "guides/job-schedules": [says`interval of at least ${jobs("MIN_EVERY_MS")}.`],
  "guides/job-management": [
    says`at most ${jobs("RETAINED_JOBS")} done jobs. Their data, results and steps may take ${jobs("RETAINED_BYTES")}.`,
    says`kept for at most ${RETAINED_MS.done}, and failed jobs for ${RETAINED_MS.failed}.`,
    says`a worker runs ${src("services/jobs/client/client")("concurrency")} job at`,
  ],
  "guides/elections": [
    says`it warns after ${src("services/locks/recipes/election")("WARN_AFTER_MS")}.`,
    says`stored, up to ${locks("MAX_ONCE_TTL_MS")}.`,
    says`up to ${src("services/locks/machine/flight-messages")("MAX_RESULT_BYTES")} encoded`,
    says`Keys have up to ${locks("MAX_NAME_LENGTH")} characters`,
    says`at most ${flights("MAX_FLIGHTS")} keys, and ${flights("MAX_CALLERS_PER_FLIGHT")} clients`,
    says`at most ${maxOnceClaims} unexpired claims`,
  ],
  "guides/locks": [
    says`after sessionTtlMs (${clientDefault("sessionTtlMs")})`,
    says`| minReuses | ${lockCache("minReuses")} |`,
    says`| idleMs | ${lockCache("idleMs")} |`,
    says`| size | ${lockCache("size")} |`,
  ],
  "guides/edge": [
    says`| timeoutMs | ${src("entry/edge")("timeoutMs")} | …At most ${src("services/edge/checks")("MAX_CALL_MS")}.`,
    says`| silenceMs | ${src("entry/edge")("silenceMs")} |`,
    says`Default ${src("services/edge/locks")("DEFAULT_TTL_MS")}, from ${core.minSessionTtlMs} to ${core.maxSessionTtlMs}.`,
    says`by default. At most ${src("services/edge/locks")("MAX_WAIT_MS")}.`,
  ],
  "guides/state-machines": [
    says`at most ${values("STATE_DEPTH")} levels deep`,
    says`may add ${src("services/jobs/machine/outbox")("MAX_JOBS_PER_STEP")} jobs or ${src("services/jobs/machine/outbox")("MAX_JOB_BYTES_PER_STEP")}.`,
    says`queues have ${src("services/jobs/machine/outbox")("MAX_BACKLOG_BYTES")} of unfinished`,
  ],
  "operations/security": [
    says`Token of at most ${src("kernel/auth/credentials")("MAX_CREDENTIAL_LENGTH")} characters`,
    says`at least ${src("kernel/auth/secrets")("MIN_SECRET_LENGTH")} characters`,
    says`up to ${src("kernel/auth/secrets")("MAX_SECRETS")} secrets`,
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

test("the README's figures are those of the benchmarks, rounded to one digit", () => {
  const [readme, benchmarks] = ["README.md", "docs/reference/benchmarks.md"].map(read);
  const cellsOf = (row) => benchmarks.split(`\n| ${row} |`).at(-1).split("\n")[0].split("|");
  const ratioIn = (cell) => Number(/\(([\d.]+) ×/.exec(cell)[1]);
  const secondsIn = (cell) => Number.parseInt(cell.replace(",", ""), 10) / 1000;
  const about = (figure) => `about ${figure.toPrecision(1)}`;
  const beside = (ratio) => (Math.abs(ratio - 1) <= 0.25 ? "about equal to" : `${about(ratio)} × as fast as`);

  const [, etcd, , redlock] = cellsOf("lock and unlock | 64");
  assert.match(readme, `${beside(ratioIn(etcd))} etcd, and ${beside(ratioIn(redlock))} Redlock`);
  const [, quietEtcd, , quietRedlock] = benchmarks.match(/(?<=\| lock and unlock, median ms \|).*/)[0].split("|");
  assert.match(readme, `${beside(ratioIn(quietEtcd))} etcd, and ${about(1 / ratioIn(quietRedlock))} × slower than`);
  for (const [row, words] of Object.entries({ killed: "is killed", paused: "freezing the process" })) {
    const [ours, theirs] = cellsOf(row).map(secondsIn);
    assert.match(readme, `${words} | ${about(ours)} s, where etcd takes ${about(theirs)} s`);
  }
  const [, bullMq] = cellsOf("3 steps, 64 in flight");
  assert.match(readme, `${beside(Number.parseFloat(bullMq))} BullMQ`);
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
