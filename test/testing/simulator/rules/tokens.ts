/**
 * Rule 13: fencing. Tokens are checked in the committed history. The clients' trust is checked when an entry ends a
 * session or grants a lock. A client that is paused at that moment is checked when it next acts (`lock-witness.ts`).
 * @module
 */

import type { Rule } from "../../../../src/testing/simulator/oracle/rule.ts";
import { keepAlives } from "../../../../src/testing/simulator/oracle/rules/keep-alives.ts";
import type { ObservedClients } from "./client-beliefs.ts";
import { type GrantEvent, isHeldUnder, type LockModel, type LockStep } from "./lock-model.ts";
import { Timeline } from "./timeline.ts";

export const tokens = (model: LockModel, clients?: ObservedClients): Rule => ({
  ...keepAlives,

  watch(facts, violated) {
    const timeline = new Timeline();
    return {
      ...keepAlives.watch(facts, violated),
      moved(_node, core, before) {
        if (core.role === "primary" && facts.now !== undefined && before !== undefined)
          timeline.recordAppend(core, before.end, facts.now());
      },
      applied(entry, result) {
        const locks = model.stepOf(entry, result);
        const late = timeline.faultOf(entry);
        if (late !== undefined) violated(`${late} (at ${entry.seqno})`);
        if (locks === undefined) return;
        for (const event of locks.grants) {
          const fault = faultOfToken(event);
          if (fault !== undefined) violated(`${fault} (at ${entry.seqno})`);
        }
        for (const { name, first, before } of locks.refills)
          if (before !== undefined && first <= before)
            violated(`token ${first} of ${name} is given out after ${before} (at ${entry.seqno})`);
        const trusted = clients === undefined ? undefined : stillTrusted(clients, locks);
        if (trusted !== undefined) violated(`${trusted} (at ${entry.seqno})`);
      },
    };
  },
});

function faultOfToken({ lock, grant, before }: GrantEvent): string | undefined {
  if (before === undefined || grant.token > before) return undefined;
  return `token ${grant.token} of ${lock.name} is granted after ${before}`;
}

/** A preempted holder learns of its loss by a notification. Every other must already know it from its own clock. */
function stillTrusted(clients: ObservedClients, { touched, ended }: LockStep): string | undefined {
  const client = ended === undefined ? undefined : clients.trusting(ended);
  if (client !== undefined) return `client ${client} trusts session ${ended}, which is over`;
  for (const lock of touched) {
    const token = clients.believed(lock.name).find((one) => !isHeldUnder(lock, one));
    if (token !== undefined)
      return `a client believes to hold ${lock.name} under token ${token}, and its grant has ended`;
  }
  return undefined;
}
