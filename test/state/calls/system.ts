// The calls of the system machine: commits across the other machines, and the HTTP gateway in front of them.
import { COMMIT_LEVELS } from "../../../src/services/commit/levels.ts";
import type { Loose } from "../../services/jobs/support.ts";
import type { Actions, Generator } from "../generator.ts";
import { SYSTEM } from "../replica.ts";

export function systemCalls(g: Generator, { kv, locks, jobs }: Loose) {
  const { pick, maybe, seldom, some, chance } = g;
  const { run, ask } = g.callsOf(SYSTEM);
  const ticket = () => pick("t1", "t2", "t3");
  const keyName = () => maybe(`k${g.seqno}`) ?? pick(..."abc");
  const key = () => ({
    name: keyName(),
    fingerprint: seldom("g") ?? "f",
    ttlMs: pick(1, 3000),
    ...pick(
      {},
      {
        budgetBytes: pick(600, 99_999),
        acks: some(3, () => ({ name: keyName(), isOnlyAttempt: chance(0.5) })),
      },
    ),
  });
  const gateway = (type, fields) =>
    run("gateway", { type, subject: pick("", "s", "s", "t"), key: pick(undefined, key()), ...fields });
  const lease = () => ({ ticket: ticket(), ttlMs: pick(150, 5000), maxLeases: seldom(1) ?? 9 });
  const newLease = () => gateway("create", { ...lease(), subject: "", key: undefined })?.lease ?? ticket();
  const acquire = () =>
    gateway("acquire", {
      ...lease(),
      name: locks.name(),
      mode: pick("exclusive", "shared"),
      how: pick("wait", "wait", "ifAvailable", "steal"),
      owner: "o",
      isLast: chance(0.15),
    });
  const commit = () => ({
    ...(chance(0.5) && kv.transaction()),
    ...(chance(0.25) && { holding: some(2, locks.holding) }),
    ...(chance(0.5) && { jobs: some(2, jobs.queuedJob) }),
    ...(chance(0.4) && { outcome: jobs.completion() }),
  });
  const commitUnderLeases = () => {
    const input = commit();
    const created = newLease();
    g.relay = (_, body) =>
      gateway("commit", { body, holding: pick([], [created], [created, ticket()]), release: chance(0.5) });
    run("commit", input);
    g.relay = undefined;
  };
  /** Sends the first call of another machine's action through the gateway. */
  const relay = () => {
    const readable = () => some(3, () => ({ name: pick("a", "a/", "b", "q"), isPrefix: chance(0.5) }));
    g.relay = (kind, body) => {
      if (kind === "query") return ask("gateway", { body, readable: pick(undefined, readable(), readable()) });
      // The reply may be the stored answer to another call.
      gateway("call", { body: chance(0.03) ? body.subarray(1) : body, ...maybe({ lease: ticket() }) });
    };
    pick(...Object.values(pick(kv, locks, jobs).actions))[1]();
    g.relay = undefined;
  };
  /** Sends the first command of another machine's action as the step of a job. */
  const callFromJob = () => {
    if (g.versions[SYSTEM] < COMMIT_LEVELS.jobCalls) return;
    const step = jobs.callStep();
    const { session } = g;
    g.relay = (kind, body) => {
      g.session = session;
      if (kind === "command") run("call", { step, body: chance(0.03) ? body.subarray(1) : body });
    };
    const { addJob, add } = jobs.actions;
    pick(pick(...Object.values(kv.actions)), addJob, seldom(add) ?? addJob)[1]();
    g.relay = undefined;
  };

  const actions: Actions = {
    callFromJob: [6, callFromJob],
    commit: [9, () => run("commit", commit())],
    commitUnderLeases: [2, commitUnderLeases],
    relay: [8, relay],
    acquire: [6, acquire],
    create: [2, () => gateway("create", lease())],
    leave: [2, () => gateway("leave", { ticket: ticket() })],
    renew: [3, () => gateway(pick("renew", "release"), { lease: pick(ticket, newLease)() })],
  };
  return { actions };
}
