/**
 * The OpenAPI description of the routes under `/v1`.
 * @module
 */

import { BATCH_REPLY_TYPE, MAX_BATCH_CALLS } from "../../../kernel/client/http/batches.ts";
import { MAX_COMMIT_ITEMS } from "../../../services/commit/calls.ts";
import { STATUSES } from "../../../services/common/http-statuses.ts";
import { MAX_ACKS } from "../../../services/gateway/calls.ts";
import { type CallName, JOB_CALLS } from "../../../services/jobs/machine/call-table.ts";
import { BULK_STATES, OBSTACLES } from "../../../services/jobs/machine/controls.ts";
import { JOB_STATES, MAX_BATCH } from "../../../services/jobs/machine/limits.ts";
import { JOB_OPTIONS, type JobOption, SCHEDULE_FIELDS } from "../../../services/jobs/machine/options.ts";
import { NEWEST_VERSION } from "../../../services/jobs/machine/rules.ts";
import { schemaOf } from "../../../services/jobs/machine/schemas.ts";
import { ANY_VALUE, type Json, jsonSchemaOf } from "./json-schema.ts";
import { DEFAULT_TTL_MS, LOCK_OPTIONS } from "./leases.ts";
import { DEFAULT_LIMIT, MAX_LIMIT } from "./lock-list.ts";
import { DESCRIPTIONS, OVERVIEW } from "./openapi-text.ts";

const TEXT = { type: "string" };
const WHOLE = { type: "integer", format: "int64", minimum: 0 };
const FLAG = { type: "boolean" };
const TOKEN = { type: "string", pattern: "^[0-9]+$", description: "A fencing token in decimal digits." };
const ETAG = { ETag: { description: "The key's version, in quotes.", schema: TEXT } };
const DRIFT = {
  "Viewstamp-Drift-Percent": {
    description: "The allowed clock drift. Shorten ttlMs by it.",
    schema: { type: "number" },
  },
};
const VALUE = { oneOf: [TEXT, object({ $bytes: TEXT })] };
const VALUE_CONTENT = {
  "text/plain": { schema: TEXT },
  "application/octet-stream": { schema: { type: "string", format: "binary" } },
};
const NEXT = { ...TEXT, description: "Repeat the call with this as after, until it is missing." };
const ADDED = object({ id: TEXT, added: FLAG });
/** What the machine's schemas do not say. */
const OPTION_NOTES: Readonly<Record<JobOption, Json>> = {
  id: { description: "An id is added once while its job is retained." },
  delayMs: { description: "The job is due after this many milliseconds." },
  at: { description: "The job is due at this date." },
  debounce: { description: "Replaces the series' pending job." },
  key: { description: "Jobs with the same key run one at a time, in order." },
  attempts: { description: "Without it, the queue's policy applies, or else 3." },
  backoffMs: { description: "The first delay between attempts. It doubles. Without it, the queue's, or else 1000." },
  maxBackoffMs: { description: "The delay stops doubling here." },
  jitter: { description: "Each delay is shortened by up to this fraction." },
  priority: { description: "A higher one runs first. Without it, the priority is 0." },
  group: { description: "Groups take turns." },
  timeLimitMs: { description: "An attempt that takes longer fails." },
  tags: { description: "A listing can select jobs by these." },
};
/** The statuses that every route can give. */
const COMMON_ERRORS = [400, 401, 403, 404, 500, 501, 503];
const WRITE_ERRORS = [408, 415, 422, 429];

export function openApi(): Json {
  const statuses = [...new Set(Object.values(STATUSES))];
  return {
    openapi: "3.0.3",
    info: {
      title: "viewstamp",
      version: "1",
      description: OVERVIEW,
    },
    // Relative to this document, so it also holds under the path of a node's address.
    servers: [{ url: ".." }],
    security: [{ credential: [] }, {}],
    paths: { ...keyPaths(), ...lockPaths(), ...jobPaths(), ...jobCallPaths(), ...callPaths() },
    components: {
      securitySchemes: { credential: { type: "http", scheme: "bearer", bearerFormat: "JWT" } },
      schemas: {
        Error: object({ code: TEXT, message: TEXT }, { outcomeUnknown: FLAG, refused: FLAG, data: ANY_VALUE }),
        Entry: object({ key: TEXT, value: VALUE, version: WHOLE }),
        Job: jobSchema(),
      },
      responses: Object.fromEntries(statuses.map((status) => [`Error${status}`, errorResponse(status)])),
    },
  };
}

function keyPaths(): Json {
  const prefix = parameter("query", "prefix", TEXT, "Only keys that begin with this.");
  const conditions = [
    parameter("header", "If-Match", TEXT, "The key must have one of these ETags. With *, it must exist."),
    parameter("header", "If-None-Match", TEXT, "The key must have none of these ETags. With *, it must not exist."),
  ];
  return {
    "/v1/kv": {
      get: operation("listKeys", "List all keys, or with a limit one page", [], {
        parameters: [prefix, ...pageParameters({})],
        ok: json(object({ entries: { type: "array", items: { $ref: "#/components/schemas/Entry" } } }, { next: TEXT })),
      }),
    },
    "/v1/kv/{key}": {
      parameters: [parameter("path", "key", TEXT, "The key. It may contain slashes.")],
      get: operation("getKey", "Read a key", [304, 412], {
        parameters: conditions,
        ok: { content: VALUE_CONTENT, headers: ETAG },
      }),
      put: operation("putKey", "Write a key", [...WRITE_ERRORS, 409, 412, 413, 507], {
        parameters: [
          parameter(
            "query",
            "ttlMs",
            { ...WHOLE, nullable: true, minimum: 1 },
            "The key expires after this many milliseconds. With null it is permanent.",
          ),
          parameter("query", "fence", TOKEN, "The write is refused if the key has seen a higher token."),
          parameter("query", "lease", TEXT, "The key is deleted when this lease ends."),
          ...conditions,
          ...retryParameters(),
          parameter(
            "query",
            "keep",
            { type: "boolean", enum: [true] },
            "A conditional write keeps the key's TTL and lease.",
          ),
          parameter("query", "neverEarly", { type: "boolean", enum: [true] }, "A wrong date cannot end ttlMs early."),
        ],
        requestBody: { content: VALUE_CONTENT },
        ok: { ...json(object({ version: WHOLE })), headers: ETAG },
      }),
      delete: operation("deleteKey", "Delete a key", [...WRITE_ERRORS, 412], {
        parameters: [...conditions, ...retryParameters()],
        ok: json(object({ deleted: FLAG })),
      }),
    },
    "/v1/watch": {
      get: operation("watchKeys", "Watch the keys under a prefix", [], {
        parameters: [
          prefix,
          parameter("query", "after", WHOLE, "Resumes after this version."),
          parameter("header", "Last-Event-ID", TEXT, "Resumes after this event. It overrides after."),
        ],
        ok: { content: { "text/event-stream": { schema: TEXT } } },
      }),
    },
  };
}

function lockPaths(): Json {
  const options = withNotes(jsonSchemaOf(LOCK_OPTIONS)["properties"] as Json, {
    ttlMs: {
      minimum: 0,
      default: DEFAULT_TTL_MS,
      description: "How long the lease lasts after the grant and each renewal.",
    },
    waitMs: { description: "How long to wait in the queue." },
    owner: { default: undefined, description: "A label for listings." },
    steal: { description: "Takes the lock from its holders. It needs the admin right." },
  });
  const request = object(
    { name: TEXT, mode: { ...options["mode"], default: undefined }, owner: TEXT, ageMs: WHOLE },
    { token: TOKEN, cached: FLAG, permits: WHOLE, availableInMs: { type: "number" } },
  );
  const requests = { type: "array", items: request };
  return {
    "/v1/locks": {
      get: operation("listLocks", "List holders and waiters, a page at a time", [], {
        parameters: [
          parameter("query", "prefix", TEXT, "Only locks and semaphores whose name begins with this."),
          ...pageParameters(),
        ],
        ok: json(object({ held: requests, pending: requests }, { next: TEXT })),
      }),
    },
    "/v1/locks/{name}": {
      parameters: [parameter("path", "name", TEXT, "The lock's name. It may contain slashes.")],
      post: operation("acquireLock", "Acquire a lock", [...WRITE_ERRORS, 409, 413, 507], {
        parameters: retryParameters(),
        requestBody: json({ type: "object", properties: options, additionalProperties: false }),
        ok: { ...json(object({ lease: TEXT, token: TOKEN })), headers: DRIFT },
      }),
      delete: operation("stealLock", "Take a lock from the holder that has this token", WRITE_ERRORS, {
        parameters: [
          { ...parameter("query", "token", TOKEN, "The holder's fencing token."), required: true },
          ...retryParameters(),
        ],
        ok: json(object({ stolen: FLAG })),
      }),
    },
    "/v1/leases": {
      post: operation("createLease", "Create a lease without a lock", [...WRITE_ERRORS, 413, 507], {
        parameters: retryParameters(),
        requestBody: json({ type: "object", properties: { ttlMs: options["ttlMs"] }, additionalProperties: false }),
        ok: { ...json(object({ lease: TEXT })), headers: DRIFT },
      }),
    },
    "/v1/leases/{lease}": {
      parameters: [parameter("path", "lease", TEXT, "The id of the lease.")],
      put: operation("renewLease", "Renew a lease", [], {
        ok: { ...json(object({ ttlMs: WHOLE }, { token: TOKEN })), headers: DRIFT },
      }),
      delete: operation("releaseLease", "End a lease, with its lock and keys", WRITE_ERRORS, {
        parameters: retryParameters(),
        ok: json(object({ released: FLAG })),
      }),
    },
  };
}

function jobPaths(): Json {
  const at = { oneOf: [WHOLE, { ...TEXT, format: "date-time" }], ...OPTION_NOTES.at };
  const fields = { ...fieldsOf("add", ["data", ...JOB_OPTIONS]), at };
  const job = { type: "object", properties: fields, additionalProperties: false };
  const list = (items: Json, description: string): Json => ({
    type: "array",
    items,
    maxItems: MAX_COMMIT_ITEMS,
    description,
  });
  const write = object(
    { key: TEXT },
    {
      value: VALUE,
      delete: FLAG,
      ttlMs: { ...WHOLE, nullable: true },
      keep: FLAG,
      neverEarly: FLAG,
      fence: object({ $bigint: TOKEN }),
    },
  );
  const commit = {
    holding: list(TEXT, "Ids of leases. If one has ended, the commit is refused with Fenced."),
    checks: list(object({ key: TEXT, version: WHOLE }), "The versions that keys must have; 0 for a missing key."),
    writes: list(write, "Each has a value, or delete: true."),
    jobs: list(object({ queue: TEXT }, fields), "Jobs to add."),
    release: { ...FLAG, default: false, description: "Ends the leases in holding if the commit is done." },
  };
  return {
    "/v1/commit": {
      post: operation("commit", "Write keys, add jobs and end leases atomically", [...WRITE_ERRORS, 409, 413, 507], {
        parameters: retryParameters(),
        requestBody: json({ type: "object", properties: commit, additionalProperties: false }),
        ok: json(object({ done: FLAG, version: WHOLE, jobs: list(ADDED, "Empty if a check failed.") })),
      }),
    },
    "/v1/jobs/{queue}": {
      parameters: [parameter("path", "queue", TEXT, "The queue's name. It may contain slashes.")],
      post: operation("addJob", "Add a job", [...WRITE_ERRORS, 413, 507], {
        parameters: retryParameters(),
        requestBody: json(job),
        ok: json(ADDED),
      }),
    },
    "/v1/schedules/{name}": {
      parameters: [parameter("path", "name", TEXT, "The schedule's name. It may contain slashes.")],
      put: operation("putSchedule", "Declare a schedule, with cron or everyMs", [408, 409, 413, 415, 507], {
        requestBody: json({
          ...object({ queue: TEXT }, fieldsOf("schedule", SCHEDULE_FIELDS)),
          additionalProperties: false,
        }),
        ok: json(object({ nextAt: WHOLE })),
      }),
    },
    "/v1/watch/job": {
      get: operation("watchJob", "Watch a job until it ends", [], {
        parameters: [
          { ...parameter("query", "queue", TEXT, "The queue's name."), required: true },
          { ...parameter("query", "id", TEXT, "The job's id."), required: true },
        ],
        ok: { description: "Each job event has a Job.", content: { "text/event-stream": { schema: TEXT } } },
      }),
    },
    "/v1/watch/stream": {
      get: operation("readStream", "Read the values that a job streams", [], {
        parameters: [
          { ...parameter("query", "queue", TEXT, "The queue's name."), required: true },
          { ...parameter("query", "id", TEXT, "The job's id."), required: true },
          parameter("query", "after", TEXT, "The position of the last event that the reader has applied."),
          parameter("query", "wait", FLAG, "With false, the next events come at once, as a JSON array."),
        ],
        ok: {
          description: "Each event has keep, values and position, and may have step or end.",
          content: {
            "text/event-stream": { schema: TEXT },
            "application/json": { schema: { type: "array", items: { type: "object" } } },
          },
        },
      }),
    },
  };
}

/** The cases of `callMachine` for jobs, with their types. */
function jobCallPaths(): Json {
  const descriptions = jobCallDescriptions();
  const job = {
    type: "object",
    properties: { ...fieldsOf("add", ["data", ...JOB_OPTIONS]), at: WHOLE },
    additionalProperties: false,
  };
  const batch = object({ queue: TEXT, jobs: { type: "array", items: job, maxItems: MAX_BATCH } });
  const paths = Object.entries(JOB_CALLS).flatMap(([name, { kind }]) => {
    const description = descriptions[name as CallName];
    if (description === null) return [];
    const [summary, reply] = description;
    const details = { requestBody: json(name === "addMany" ? batch : inputOf(name as CallName)), ok: json(reply) };
    const post =
      kind === "query"
        ? operation(`jobs_${name}`, summary, [408, 413, 415], details)
        : operation(`jobs_${name}`, summary, [...WRITE_ERRORS, 409, 413, 507], {
            parameters: retryParameters(),
            ...details,
          });
    return [[`/v1/machines/viewstampJobs/${name}`, { post }]];
  });
  return Object.fromEntries(paths);
}

/** `null` is for a call that has a route of its own, or that only clients and workers make. */
function jobCallDescriptions(): Record<CallName, readonly [summary: string, reply: Json] | null> {
  const page = (field: string, items: Json): Json => object({ [field]: { type: "array", items } }, { next: NEXT });
  const countsOf = (states: readonly string[]): Json => object(Object.fromEntries(states.map((one) => [one, WHOLE])));
  const limits = inputOf("configure", "queue");
  const queue = object(
    { name: TEXT, counts: countsOf(JOB_STATES), workers: WHOLE, oldestDueMs: WHOLE },
    { isPaused: FLAG, pausedGroups: WHOLE, failedAttempts: WHOLE, finished: countsOf(BULK_STATES.prune), limits },
  );
  const schedule = object({ name: TEXT, queue: TEXT, nextAt: WHOLE }, fieldsOf("schedule", SCHEDULE_FIELDS));
  const batches = { type: "array", items: object({ values: { type: "array", items: ANY_VALUE } }) };
  const streamed = {
    ...object({ count: WHOLE, batches }),
    description: "For a stream step: a page of its count values. For the next, give the number so far as from.",
  };
  const matched = object({ changed: WHOLE, skipped: WHOLE }, { next: NEXT });
  const worker = object({ name: TEXT, session: TEXT, running: WHOLE }, { host: TEXT });
  return {
    add: null,
    addMany: ["Add jobs, all or none", { type: "array", items: ADDED }],
    send: ["Send a message to a job", FLAG],
    retry: ["Retry a failed or cancelled job", FLAG],
    cancel: ["Cancel an unfinished job", FLAG],
    remove: ["Delete a finished job, which frees its id and key", FLAG],
    reschedule: ["Move the next run of a job, or the next try of its steps", FLAG],
    retryAll: ["Retry a batch of jobs", WHOLE],
    cancelAll: ["Cancel a batch of jobs", WHOLE],
    prune: ["Delete a batch of finished jobs", WHOLE],
    retryMatching: ["Retry matching jobs, a page at a time", matched],
    cancelMatching: ["Cancel matching jobs, a page at a time", matched],
    pruneBatch: ["Delete finished jobs, a page at a time", matched],
    configure: ["Change a queue's settings; null removes one", limits],
    pause: ["Pause a queue", FLAG],
    resume: ["Resume a queue", FLAG],
    pauseGroup: ["Pause one group of a queue", FLAG],
    resumeGroup: ["Resume one group of a queue", FLAG],
    schedule: null,
    runSchedule: ["Add a job of a schedule now", { ...ADDED, nullable: true }],
    unschedule: ["Delete a schedule", FLAG],
    work: null,
    journal: null,
    stream: null,
    step: null,
    fire: null,
    follow: null,
    stage: null,
    stagePart: null,
    unstage: null,
    releaseResult: null,
    part: null,
    get: ["Read a job; null if there is none", { ...jobSchema(), nullable: true }],
    list: ["List jobs, a page at a time", page("jobs", { $ref: "#/components/schemas/Job" })],
    counts: ["Count a queue's jobs by state", countsOf(JOB_STATES)],
    queue: ["Read a queue; null if there is none", { ...queue, nullable: true }],
    queues: ["List queues, a page at a time", page("items", queue)],
    workers: ["List a queue's workers, a page at a time", page("items", worker)],
    pausedGroups: ["List a queue's paused groups, a page at a time", page("items", object({ name: TEXT }))],
    schedules: ["List schedules, a page at a time", page("items", schedule)],
    getSchedule: null,
    stepResult: null,
    readStep: [
      "Read a step's result; null until it has one",
      { ...object({}, { value: ANY_VALUE, stream: streamed }), nullable: true },
    ],
    watch: null,
    read: null,
  };
}

/** The main fields of `JobInfo`. */
function jobSchema(): Json {
  const state = { ...TEXT, enum: JOB_STATES };
  const heldBy = {
    oneOf: [{ ...TEXT, enum: Object.keys(OBSTACLES) }, object({ key: TEXT, id: TEXT })],
    description: "Why a waiting job cannot start, or the job that has a blocked job's key.",
  };
  const tags = { type: "array", items: TEXT };
  const size = { ...WHOLE, description: "The size of a large value, which a listing leaves out." };
  const host = { ...TEXT, description: "The host of the worker that runs it." };
  return object(
    { queue: TEXT, id: TEXT, state, attempt: WHOLE, attempts: WHOLE, addedAt: WHOLE, at: WHOLE },
    {
      data: ANY_VALUE,
      progress: ANY_VALUE,
      result: ANY_VALUE,
      dataBytes: size,
      resultBytes: size,
      error: TEXT,
      key: TEXT,
      group: TEXT,
      tags,
      heldBy,
      heldByAncestor: { ...TEXT, description: "The running ancestor that has the concurrency slot which it needs." },
      host,
    },
  );
}

function inputOf(name: CallName, ...hidden: string[]): Json {
  return jsonSchemaOf(schemaOf(name, NEWEST_VERSION), ["buffers", ...hidden]);
}

function fieldsOf(command: CallName, names: readonly string[]): Json {
  return withNotes(inputOf(command)["properties"] as Json, OPTION_NOTES, names);
}

function withNotes(
  fields: Json,
  notes: Record<string, Json>,
  names: readonly string[] = Object.keys(fields),
): Record<string, Json> {
  return Object.fromEntries(names.map((name) => [name, { ...(fields[name] as Json), ...notes[name] }]));
}

function callPaths(): Json {
  const headers = {
    "Viewstamp-Result": { description: "undefined, if the null in the body stands for that.", schema: TEXT },
  };
  return {
    "/v1/machines/{machine}/{call}": {
      post: operation("callMachine", "Call a command or query of any machine", [...WRITE_ERRORS, 409, 413, 507], {
        parameters: [
          parameter("path", "machine", TEXT, "The machine's name."),
          parameter("path", "call", TEXT, "The name of the command or query."),
          parameter("query", "version", { ...WHOLE, minimum: 1 }, "The oldest machine version that may run the call."),
          ...retryParameters(),
          parameter(
            "query",
            "subject",
            TEXT,
            "The user for whom a caller with every right makes the call. Empty for a visitor.",
          ),
        ],
        requestBody: json(ANY_VALUE),
        ok: { ...json(ANY_VALUE), headers },
      }),
    },
    "/v1/batch": { post: batchOperation() },
  };
}

function batchOperation(): Json {
  const headers = { type: "object", additionalProperties: TEXT };
  const call = object(
    { path: { ...TEXT, description: "machines/MACHINE/CALL or commit, with the query." } },
    {
      headers: { ...headers, description: "idempotency-key, idempotency-ttl-ms and idempotency-ack." },
      body: { ...TEXT, description: "The call's input as JSON text." },
    },
  );
  const deferred = { ...FLAG, description: "The reply of this read did not fit. Send the call again." };
  const line = object({ index: WHOLE }, { status: WHOLE, headers, body: ANY_VALUE, deferred });
  return operation("batch", "Make several calls; the reply has a line for each, in any order", [408, 409, 413, 415], {
    requestBody: json(object({ calls: { type: "array", items: call, minItems: 1, maxItems: MAX_BATCH_CALLS } })),
    ok: { content: { [BATCH_REPLY_TYPE]: { schema: line } } },
  });
}

function pageParameters(limitDefault: Json = { default: DEFAULT_LIMIT }): Json[] {
  const limit = { type: "integer", minimum: 1, maximum: MAX_LIMIT, ...limitDefault };
  return [
    parameter("query", "after", TEXT, "The next of the previous page."),
    parameter("query", "limit", limit, "The maximum number of entries."),
  ];
}

function retryParameters(): Json[] {
  return [
    parameter(
      "header",
      "Idempotency-Key",
      { ...TEXT, minLength: 1, maxLength: 255 },
      "The write runs once under this key, which belongs to the credential's subject. A request that is refused " +
        "before it runs, for example for its rights or its input, does not use up the key.",
    ),
    parameter(
      "header",
      "Idempotency-TTL-Ms",
      { type: "integer", minimum: 1000, maximum: 3_600_000, default: 300_000 },
      "How long the answer is given again.",
    ),
    parameter(
      "header",
      "Idempotency-Ack",
      TEXT,
      `Up to ${MAX_ACKS} earlier keys whose answers have arrived, percent-encoded: KEY[;only-attempt], ... ` +
        "The cluster drops those answers, and a late attempt gets 422 without running. With ;only-attempt the cluster " +
        "also forgets the key, so a late attempt would run again: use it only if neither you nor a proxy sent the " +
        "request twice. The response header Viewstamp-Answer: stored confirms the acknowledgements.",
    ),
  ];
}

function operation(operationId: string, summary: string, errors: number[], { ok, ...rest }: Json & { ok: Json }): Json {
  const failures = [...COMMON_ERRORS, ...errors].map((status) => [
    status,
    status === 304 ? { description: "Not modified." } : { $ref: `#/components/responses/Error${status}` },
  ]);
  const responses = { 200: { description: "Success.", ...ok }, ...Object.fromEntries(failures) };
  const description = DESCRIPTIONS[operationId];
  return { operationId, summary, ...(description !== undefined && { description }), ...rest, responses };
}

function errorResponse(status: number): Json {
  const codes = Object.entries(STATUSES).flatMap(([code, its]) => (its === status ? code : []));
  const description = `${codes.join(", ")}${status === 409 ? ", or the code with which a machine refused the call" : ""}.`;
  return { description, ...json({ $ref: "#/components/schemas/Error" }) };
}

function parameter(location: "path" | "query" | "header", name: string, schema: Json, description: string): Json {
  return { in: location, name, required: location === "path", schema, description };
}

function json(schema: Json): Json {
  return { content: { "application/json": { schema } } };
}

function object(required: Json, optional: Json = {}): Json {
  const names = Object.keys(required);
  // OpenAPI 3.0 refuses an empty list.
  return { type: "object", ...(names.length > 0 && { required: names }), properties: { ...required, ...optional } };
}
