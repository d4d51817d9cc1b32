// How the logs of 0.1.0, 0.2.0 and 0.4.0 are executed. Their digests cover exactly what these functions return.
import type { Loose, Replica } from "../services/jobs/support.ts";
import { drained } from "../state/replica.ts";

/** For a replicated machine. */
export function stepOf(machine: Loose, { kind, body, session }: Loose, seqno: number): unknown[] {
  const context = { now: 100 * seqno, viewstamp: { vid: 2, seqno: seqno + 10 } };
  const listed = (notices) => notices.map((notice) => [notice.session, notice.body]);
  const result = {
    command() {
      const { reply, notices } = machine.apply(body, session, context);
      return [reply, listed(notices)];
    },
    query: () => machine.query(body, 0),
    end: () => listed(machine.endSession(session, true, context)),
    tick: () => listed(machine.tick(context, { kind: "due" })),
    restart() {
      const restoration = machine.restore();
      for (const chunk of drained(machine.snapshot())) restoration.chunk(chunk);
      restoration.finish();
    },
  }[kind]();
  return [result, session && machine.outstanding(session), machine.nextDeadline(), drained(machine.snapshot())];
}

/** For the jobs machine alone. */
export function jobsStepOf(replica: Replica, { method, args }: Loose, index: number): unknown[] {
  const { machine, state } = replica;
  let reply: unknown;
  try {
    reply =
      method === "drop" ? machine.snapshot.account.onTick(state, { keepBytes: args[0] }) : replica[method](...args);
  } catch (error) {
    if (error.name !== "MachineError") throw error;
    reply = error.code;
  }
  const account = [state.bytes, state.backlogBytes, state.droppableBytes];
  return [reply, replica.notices.splice(0), replica.deadline, account, index % 50 === 49 && replica.snapshot()];
}
