/**
 * The rule of `singleFlight`, judged from the commands, replies and notifications in the log. The workload checks what
 * the callers get (`workloads/locks/single-flights.ts`).
 * @module
 */

import { decodeCall, decodeNotice, decodeReply } from "../../../../src/kernel/protocol/calls.ts";
import { sessionIdOf } from "../../../../src/kernel/protocol/session.ts";
import type {
  FlightFinish,
  FlightNotice,
  FlightStatus,
} from "../../../../src/services/locks/machine/flight-messages.ts";
import type { Rule } from "../../../../src/testing/simulator/oracle/rule.ts";
import type { LockModel } from "./lock-model.ts";
import { Outages } from "./outages.ts";

export const ONE_RESULT = 17;

export const oneResult = (model: LockModel): Rule => ({
  number: ONE_RESULT,
  statement:
    "A `singleFlight` key has one runner at a time, only the runner stores a result, and no run starts while that result lasts.",
  watch(facts, violated) {
    const outages = new Outages(facts);
    const runners = new Map<string, { readonly session: string; readonly xid: number }>();
    const results = new Map<string, number>();
    const finished = new Set<string>();
    const start = (name: string, session: string, xid: number, time: number): void => {
      const other = runners.get(name);
      if (other !== undefined && (other.session !== session || other.xid !== xid))
        violated(`${session}/${xid} runs ${name} while ${other.session}/${other.xid} does`);
      if (time < (results.get(name) ?? 0)) violated(`${session}/${xid} runs ${name}, whose result has not expired`);
      runners.set(name, { session, xid });
    };
    const command = (body: Uint8Array, answer: Uint8Array, session: string, time: number): void => {
      const call = flightCallOf(body);
      const reply = call && decodeReply(answer);
      if (call === undefined || reply?.type !== "ok") return;
      const { name, xid, ttlMs } = call.input as FlightFinish;
      const isRunner = runners.get(name)?.session === session && runners.get(name)?.xid === xid;
      if (call.name === "joinFlight") {
        if ((reply.value as FlightStatus).status === "running") start(name, session, xid, time);
        return;
      }
      if (isRunner) runners.delete(name);
      if (call.name !== "finishFlight" || reply.value !== true || finished.has(`${session} ${xid}`)) return;
      if (!isRunner) violated(`${session}/${xid} stores a result for ${name} without being its runner`);
      finished.add(`${session} ${xid}`);
      results.set(name, time + ttlMs);
    };
    return {
      applied(entry, { reply, duplicate, notices }) {
        outages.applied(entry);
        model.outageMs = outages.msBetween(0, entry.seqno);
        const time = entry.time + model.outageMs;
        if (entry.kind === "command" && !duplicate && reply !== undefined)
          command(entry.body, reply, sessionIdOf(entry.session), time);
        if (entry.kind === "end")
          for (const [name, { session }] of runners) if (session === sessionIdOf(entry.session)) runners.delete(name);
        for (const { session, body } of notices) {
          const { machine, value } = decodeNotice(body);
          const notice = value as FlightNotice;
          if (machine === "locks" && notice.type === "flight" && notice.status === "running")
            start(notice.name, session, notice.xid, time);
        }
      },
    };
  },
});

function flightCallOf(body: Uint8Array): { readonly name: string; readonly input: unknown } | undefined {
  try {
    const call = decodeCall(body);
    return call.machine === "locks" && call.name.endsWith("Flight") ? call : undefined;
  } catch {
    return undefined;
  }
}
