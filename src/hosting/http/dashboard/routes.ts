/**
 * The dashboard's page and the calls that it makes (docs/operations/monitoring.md#the-dashboard).
 *
 * The routes under `/ui/api` may change in any release, so programs use the HTTP API instead.
 *
 * A change that is made on the page has a deadline, after which it can no longer enter the log. If no answer comes, the
 * page waits for the deadline, and then says that the change may or may not have been made.
 *
 * The page keeps the credential and unsent forms in the tab's `sessionStorage`. If the node runs inside an
 * application's HTTP server, that application's scripts in the same tab can read them.
 * @module
 */
import { Hono } from "hono";
import * as v from "valibot";
import { ViewstampError } from "../../../kernel/protocol/errors.ts";
import type { HttpNode } from "../../../kernel/replica/monitor.ts";
import { JOB_STATES } from "../../../services/jobs/machine/limits.ts";
import { viewstampJobs } from "../../../services/jobs/machine/machine.ts";
import { keySchema, MAX_KEY_LENGTH, MAX_VALUE_BYTES } from "../../../services/kv/values.ts";
import { MAX_NAME_LENGTH } from "../../../services/locks/machine/messages.ts";
import { RequestMemory } from "../api/request-memory.ts";
import { BEHIND_HEADER, type Calls, MAX_CHANGE_BYTES, NODE_HEADER, PAGE_ROWS, WORK_HEADER } from "./api.ts";
import { Caller } from "./caller.ts";
import { actOnJobs } from "./job-actions.ts";
import { readStreamTexts } from "./job-stream.ts";
import {
  countJobs,
  listJobs,
  listPausedGroups,
  listProblems,
  listQueues,
  listSchedules,
  listWorkers,
  readJob,
  readPart,
  readQueue,
  readSchedule,
  readStep,
} from "./jobs.ts";
import { listKeys, readKey, writeKey } from "./keys.ts";
import { searchLocks } from "./locks.ts";
import { listMachines, listRows } from "./machines.ts";
import { Overviews } from "./overview.ts";
import { checked, refusalResponse } from "./refusals.ts";
import { USUAL_BODY_BYTES, withBody } from "./request-body.ts";
import { listSessions } from "./sessions.ts";
import { stealLock } from "./steal.ts";

/** Counted apart from `maxClients`, because an operator needs the dashboard most when that limit is reached. */
const MAX_RUNNING = 64;

const WITH_DEADLINE = v.object({
  deadline: v.optional(v.array(v.object({ run: v.string(), monotonicMs: v.number(), wallMs: v.number() }))),
});

export function dashboardRoutes(node: HttpNode): Hono {
  const app = new Hono();
  app.on("GET", ["/ui", "/ui/"], async (context) => {
    const { HTML, POLICY } = await import("./page.generated.ts");
    return context.html(HTML, 200, { "Content-Security-Policy": POLICY, "Referrer-Policy": "same-origin" });
  });

  const memory = new RequestMemory(node.heapBytes);
  let running = 0;
  // Reads are POST requests too: a name may be too long for a URL, and need not be valid Unicode.
  const call = <Name extends keyof Calls>(
    name: Name,
    schema: v.GenericSchema<Calls[Name][0]>,
    run: (caller: Caller, input: Calls[Name][0]) => Promise<Calls[Name][1]>,
  ): void => {
    const answer = async (caller: Caller, body: unknown): Promise<Response> => {
      const [input, { deadline }] = [checked(schema, body), checked(WITH_DEADLINE, body)];
      if (running === MAX_RUNNING) {
        node.refused("OVERLOADED");
        throw new ViewstampError("Overloaded", `this node is answering ${MAX_RUNNING} dashboard requests: try again`);
      }
      running++;
      const start = node.environment.now();
      const result = await run(caller.until(deadline), input).finally(() => running--);
      const headers = {
        [NODE_HEADER]: encodeURIComponent(node.id),
        [WORK_HEADER]: `${Math.round(node.environment.now() - start)}`,
        ...((await caller.isBehind()) && { [BEHIND_HEADER]: "true" }),
      };
      return Response.json(result, { headers });
    };
    const admit = async (request: Request): Promise<Response> => {
      const caller = await Caller.of(node, request);
      const mayBeLarge = name === "act" && caller.mayWriteSome(viewstampJobs.name);
      return withBody(request, mayBeLarge ? MAX_CHANGE_BYTES : USUAL_BODY_BYTES, memory, (body) =>
        answer(caller, body),
      );
    };
    app.post(`/ui/api/${name}`, ({ req }) => admit(req.raw).catch(refusalResponse));
  };

  const name = v.pipe(v.string(), v.maxLength(MAX_NAME_LENGTH));
  const count = v.pipe(v.number(), v.safeInteger(), v.minValue(0));
  const search = v.object({
    text: v.string(),
    match: v.picklist(["prefix", "contains"]),
    onlyContended: v.boolean(),
    session: v.string(),
    from: name,
    limit: v.pipe(count, v.minValue(1), v.maxValue(PAGE_ROWS)),
  });
  const overviews = new Overviews();
  call("overview", v.object({}), (caller) => overviews.of(caller));
  call("locks", search, searchLocks);
  call("sessions", v.object({ from: count }), (caller, { from }) => listSessions(caller, from));
  call("machines", v.object({}), async (caller) => ({ rows: await listMachines(caller) }));
  call("rows", v.object({ machine: name, table: name, from: v.string(), after: v.optional(v.string()) }), listRows);
  // The cursor after a folder is one character longer than the folder's name.
  const cursor = v.optional(v.pipe(v.string(), v.maxLength(MAX_KEY_LENGTH + 1)));
  call("keys", v.object({ prefix: keySchema, after: cursor, hasFolders: v.optional(v.boolean()) }), listKeys);
  const value = v.optional(v.pipe(v.string(), v.maxLength(MAX_VALUE_BYTES / 2)));
  const write = v.object({ key: keySchema, version: v.pipe(count, v.minValue(1)), value });
  call("write", write, writeKey);
  call("key", v.object({ key: keySchema }), (caller, { key }) => readKey(caller, key));
  // The jobs machine checks the lengths of these texts.
  const after = v.optional(v.string());
  const [queue, state] = [v.string(), v.picklist(JOB_STATES)];
  call("queues", v.object({ after }), (caller, page) => listQueues(caller, page.after));
  call("schedules", v.object({ after }), (caller, page) => listSchedules(caller, page.after));
  call("queue", v.object({ queue }), (caller, input) => readQueue(caller, input.queue));
  call("schedule", v.object({ name }), (caller, input) => readSchedule(caller, input.name));
  call("workers", v.object({ queue, after }), listWorkers);
  call("paused", v.object({ queue, after }), listPausedGroups);
  const [group, key] = [v.optional(v.string()), v.optional(v.string())];
  const filter = { group, key, tag: v.optional(v.string()), awaits: v.optional(v.string()) };
  const listing = { search: v.string(), state: v.optional(state), newestFirst: v.optional(v.boolean()) };
  call("jobs", v.object({ queue, ...filter, ...listing, after: v.optional(v.record(state, after)) }), listJobs);
  call("count", v.object({ queue, state, ...filter }), countJobs);
  call("job", v.object({ queue, id: v.string() }), readJob);
  call("step", v.object({ queue, id: v.string(), name }), readStep);
  call("stream", v.object({ queue, id: v.string(), after }), readStreamTexts);
  call("part", v.object({ queue, id: count, index: count }), readPart);
  call("troubles", v.object({}), listProblems);
  const request = v.optional(v.pipe(v.string(), v.regex(/^[\w-]{1,64}$/)));
  const action = v.variant("action", [
    v.object({
      action: v.picklist(["retry", "retrySteps", "cancel", "stopUndoing", "runNow", "remove"]),
      queue,
      id: v.string(),
    }),
    v.object({ action: v.literal("send"), queue, id: v.string(), name, json: v.string() }),
    v.object({
      action: v.picklist(["retryAll", "cancelAll", "retryMatching", "cancelMatching"]),
      queue,
      state,
      ...filter,
      after,
    }),
    v.object({ action: v.picklist(["pause", "resume"]), queue, group }),
    v.object({ action: v.literal("configure"), queue, limits: v.looseObject({}) }),
    v.object({ action: v.literal("add"), queue, json: v.string(), options: v.looseObject({}), request }),
    v.object({ action: v.literal("addMany"), queue, json: v.string(), request }),
    v.object({ action: v.literal("schedule"), queue, name, json: v.string(), options: v.looseObject({}) }),
    v.object({ action: v.picklist(["runSchedule", "unschedule"]), queue, name }),
    v.object({
      action: v.literal("editSchedule"),
      queue,
      name,
      json: v.optional(v.string()),
      options: v.looseObject({}),
      ifFingerprint: v.optional(v.string()),
    }),
  ]);
  call("act", action, actOnJobs);
  const steal = v.object({
    name: v.pipe(name, v.regex(/^(?!-)/)),
    newestToken: v.pipe(v.string(), v.regex(/^\d{1,19}$/)),
    cachedBy: v.optional(v.string()),
    endsDelay: v.optional(v.boolean()),
  });
  call("steal", steal, stealLock);
  return app;
}
