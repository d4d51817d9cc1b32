// The calls of `locks`.
import type { Loose } from "../../services/jobs/support.ts";
import type { Actions, Generator } from "../generator.ts";

/** The machine keeps long names in maps of their own. */
const LONG = "n".repeat(16_383);

export function lockCalls(g: Generator) {
  const { pick, maybe, seldom, some, chance } = g;
  const { run, ask } = g.callsOf("locks");
  const names = chance(0.04) ? ["a", `${LONG}a`, `${LONG}b`] : pick(["a"], ["a", "b"], ["a", "b", "c"], [..."abcde"]);
  const name = () => pick(...names);
  const caching = pick(0, 0.5, 0.9, 1);
  /** What the sessions have asked for, with the token once it is granted. */
  const requests: Loose[] = [];
  const callers: Loose[] = [];
  let lastXid = 0;
  const newXid = () => (chance(0.06) ? Math.max(1, lastXid - pick(0, 3, 4, 8)) : (lastXid += 4));

  g.listeners.push((machine, session, { type, name, xid, token, keep }) => {
    if (machine !== "locks" || type !== "granted") return;
    for (const one of requests)
      if (one.session === session && one.name === name && one.xid === xid) Object.assign(one, { token, keep });
  });

  /** Mostly switches to the session of the chosen request. */
  const oneOf = (list: Loose[], test = (_) => true, { ends = false } = {}) => {
    const live = list.filter((one) => g.sessions.includes(one.session) && test(one));
    if (live.length === 0) return { session: g.session, name: name(), xid: 1, token: 1n, mode: "shared" };
    const one = pick(...live);
    if (chance(0.05)) return one;
    g.session = one.session;
    if (ends && chance(0.95)) list.splice(list.indexOf(one), 1);
    return one;
  };
  const isGranted = ({ token }) => token !== undefined;
  const isCached = ({ keep }) => keep > 0;
  const requestId = ({ name, xid }) => ({ name, xid });
  const grantId = ({ name, xid, token }) => ({ name, xid, token });
  const options = () => ({
    xid: newXid(),
    mode: pick("exclusive", "shared"),
    owner: "o",
    how: pick("wait", "wait", "ifAvailable"),
    keep: chance(caching),
    ageMs: pick(0, 20),
    ...maybe({ delayMs: pick(0, 300) }),
  });
  const acquire = (more) => {
    const input = { name: name(), ...options(), ...more };
    const { status = "unavailable", token, keep } = run("acquire", input) ?? {};
    if (status !== "unavailable") requests.push({ ...input, session: g.session, token, keep });
  };
  const acquireAll = () => {
    const input = { names: [...new Set(some(4, name))], ...options() };
    if (chance(0.1)) run("acquireAll", input);
    const { status = "unavailable", blocks } = run("acquireAll", input) ?? {};
    if (status === "unavailable") return;
    for (const [at, name] of input.names.entries())
      requests.push({ session: g.session, name, mode: input.mode, xid: input.xid + at, ...blocks?.[at] });
  };
  const settle = () => {
    const grant = oneOf(requests, isCached, { ends: true });
    const mode = seldom("exclusive") ?? pick(grant.mode, "shared");
    const use = (at) => ({ xid: newXid(), token: grant.token + BigInt(at), mode, ageMs: 5 });
    const uses = some(mode === "shared" ? 3 : 1, use);
    const isSettled = run("settle", { ...grantId(grant), uses });
    requests.push(...(isSettled ? uses.map((one) => ({ ...grant, ...one, keep: 0 })) : [{ ...grant, keep: 0 }]));
  };
  const endGrants = () => {
    const { name, token } = oneOf(requests, isGranted);
    run("endGrants", {
      name,
      tokens: [token, ...some(2, () => oneOf(requests, isGranted).token)],
      isLast: chance(0.5),
      ...(chance(0.3) && { endsDelay: true }),
    });
  };
  const surveyed = () => ({ ...requestId(oneOf(requests, isCached)), session: g.session });
  const joinFlight = () => {
    const caller = { name: name(), xid: newXid() };
    run("joinFlight", { ...caller, retry: chance(0.5) });
    callers.push({ ...caller, session: g.session, flight: g.seqno });
  };
  const finishFlight = () => {
    const value = new Uint8Array(chance(g.bulkiness) ? 40_000 : 3);
    run("finishFlight", { ...requestId(oneOf(callers)), value, ttlMs: pick(0, 200) });
  };
  const flightResult = () => {
    const { name, flight } = oneOf(callers);
    ask("flightResult", { name, flight: maybe(flight) });
  };
  const holding = () => {
    const release = chance(0.5);
    const { name, session, token } = oneOf(requests, isGranted);
    return { name, session, token, release };
  };
  const ending = (list, test?) => oneOf(list, test, { ends: true });

  const actions: Actions = {
    acquire: [8, () => acquire({})],
    repeat: [1, () => acquire(requestId(oneOf(requests)))],
    steal: [2, () => acquire({ how: "steal", mode: "exclusive" })],
    endGrants: [2, endGrants],
    permit: [
      2,
      () => acquire({ name: seldom(name()) ?? "-semaphore/s", mode: "shared", keep: false, permits: seldom(3) ?? 2 }),
    ],
    acquireAll: [5, acquireAll],
    release: [10, () => run("release", grantId(ending(requests, isGranted)))],
    cancel: [5, () => run("cancel", requestId(ending(requests)))],
    settle: [2, settle],
    refill: [1, () => run("refill", grantId(oneOf(requests, isCached)))],
    survey: [1, () => run("survey", some(2, surveyed))],
    inquire: [3, () => run("inquire", requestId(oneOf(requests, (one) => !isGranted(one))))],
    hurrySteal: [1, () => run("hurrySteal", requestId(oneOf(requests, (one) => !isGranted(one))))],
    once: [
      1,
      () => run("once", { key: pick("a", "b"), id: pick("i", "j"), ttlMs: pick(50, 900), instead: maybe("i") }),
    ],
    joinFlight: [3, joinFlight],
    finishFlight: [2, finishFlight],
    leaveFlight: [3, () => run("leaveFlight", { ...requestId(ending(callers)), failure: maybe("boom") })],
    flightResult: [1, flightResult],
    list: [1, () => ask("list", { name: pick("", name()), index: pick(0, 0, 2), limit: maybe(1, 3) })],
    leader: [1, () => ask(...pick(["leader", name()], ["revision"]))],
  };
  return { actions, holding, name };
}
