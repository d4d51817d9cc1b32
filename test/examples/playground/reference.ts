// Compares each statement of a report with the real state. Every sentence must match a rule, and that rule must hold.
// The patterns leave out the word "node" before an id.
import { IDS, idsOf, nameOf, stampOf, type World } from "./world.ts";

const idsIn = (text) => text.match(/\b[a-e]\b/g) ?? [];
const same = (one, other) => [...new Set(one)].sort().join() === [...new Set(other)].sort().join();
const tokenOf = (text) => Number(text.replaceAll(",", ""));
const viewName = (view) => `${idsOf(view).join(" ")}, led by ${view.primary}`;
const sizesOf = (w) => w.running.map((id) => w.groupOf(id).length);
const isNewest = (w, vid, primary = w.newest.primary) => w.newest.vid === Number(vid) && w.newest.primary === primary;
const missingOf = (w) => idsOf(w.newest).filter((id) => !w.majority.includes(id));
const isIdle = (w, id) => !w.statuses[id].active || w.statuses[id].vid !== w.newest.vid;
const isWorking = ({ isPaused, wantsLock }) => wantsLock && !isPaused;
/** A statement about the protocol, and not about the present state. */
const lesson = () => true;

function isAbsent(w, text) {
  const [id] = text;
  const { [text.slice(5)]: holds } = {
    dead: w.dead.has(id),
    paused: w.paused.has(id),
    "cut off": w.cutOff.has(id),
    "beyond the partition": w.majority.length > 0 && w.far.has(id) !== w.far.has(w.majority[0]),
  };
  return holds;
}

/** A pattern is followed by its predicate, which gets the world, the statement's subject and the pattern's groups. */
const SHORTAGE = {
  "(\\d) of 5 nodes (?:is|are) left": (w, _, n) => w.running.length === +n && sizesOf(w).every((size) => size === +n),
  "[Nn]o two nodes reach each other": (w) => Math.max(...sizesOf(w)) === 1,
  "[Aa]t most (\\d) of 5 nodes reach each other": (w, _, n) => Math.max(...sizesOf(w)) === +n,
};

const STOPPED = {
  "(.*), and a new view needs 3": (w, _, text) => w.majority.length === 0 && holds(SHORTAGE, text, w),
  "(.*), and creating the cluster needs all 5": (w, _, text) =>
    w.majority.length < 5 && w.majority.every((id) => !w.disks[id].view) && holds(SHORTAGE, text, w),
};

const OUTLOOK = {
  ...STOPPED,
  "The nodes are creating view 1": (w) => w.newest === undefined,
  "(.) is the primary of view (\\d+), and reaches all (\\d) members": (w, _, id, vid, n) =>
    w.canCommit && isNewest(w, vid, id) && w.newest.members.length === +n,
  "The cluster can lose (\\d) more nodes?": (w, _, n) => w.majority.length - n === 3,
  "The cluster cannot lose another node": (w) => w.majority.length === 3,
  "View (\\d+) could commit requests, but the clients are on the other side of the partition": (w, _, vid) =>
    w.canCommit && isNewest(w, vid) && !w.isLinked("ann", w.newest.primary),
  "View (\\d+) needs every member to commit, but (.*)": (w, _, vid, text) =>
    isNewest(w, vid) && same(idsIn(text), missingOf(w)) && text.split(/, | and /).every((one) => isAbsent(w, one)),
  "Nodes (.*) are a majority, and can choose a new view": (w, _, ids) => same(idsIn(ids), w.majority),
  "A view needs 3 members, so a learner must join": (w) => w.newest.members.length - missingOf(w).length < 3,
  "View (\\d+) is decided, but its primary, (.), has not heard of it yet": (w, _, vid, id) =>
    isNewest(w, vid, id) && w.statuses[id].vid < vid,
  "(.) has restarted, and must not resume view (\\d+) as its primary": (w, _, id, vid) =>
    isNewest(w, vid, id) && w.disks[id].hasRestarted && isIdle(w, id),
  "(.) takes no requests while it admits (.) as a member": (w, _, id, learner) => {
    const { from, to, sent } = w.events.findLast(({ from, sent }) => from === id && sent?.type === "level");
    return isNewest(w, sent.vid, from) && to === learner && isIdle(w, id);
  },
  "(.) is activating view (\\d+): every member must have its log first": (w, _, id, vid) =>
    isNewest(w, vid, id) &&
    isIdle(w, id) &&
    !w.appended.some((entry) => entry.vid === +vid && entry.kind === "command"),
  "(.) takes no requests in view (\\d+) until its members answer again": (w, _, id, vid) =>
    isNewest(w, vid, id) && isIdle(w, id),
};

function labelOf(w) {
  if (w.majority.every((id) => !w.disks[id].view)) return w.majority.length === 5 ? "Starting" : "Stopped";
  if (!w.canCommit) return "Recovering";
  return w.isLinked("ann", w.newest.primary) ? "Serving" : "Out of reach";
}

const isCurrent = (w, id, vid) => isNewest(w, vid) && w.statuses[id].vid === +vid;

const NODE = {
  "Knows no view yet": (w, id) => w.disks[id].view === undefined,
  "Its disk keeps the log and view (\\d+)": (w, id, vid) => w.dead.has(id) && w.disks[id].view.vid === +vid,
  "Paused in view (\\d+), and its messages wait": (w, id, vid) => w.paused.has(id) && w.statuses[id].vid === +vid,
  "Has not heard of view (\\d+), and is still in view (\\d+)( as its primary)?": (w, id, newest, vid, leads) =>
    isNewest(w, newest) &&
    +vid < newest &&
    w.statuses[id].vid === +vid &&
    (w.statuses[id].role === "primary") === !!leads,
  "Is stuck in view (\\d+)": (w, id, vid) => isCurrent(w, id, vid) && !w.majority.includes(id),
  "Reaches (no other node|only .*)": (w, id, ids) => same([id, ...idsIn(ids)], w.groupOf(id)),
  "Cannot commit in view (\\d+) without (.*)": (w, id, vid, ids) =>
    isNewest(w, vid, id) && same(idsIn(ids), missingOf(w)),
  "Orders the requests of view (\\d+)": (w, id, vid) => isNewest(w, vid, id) && w.canCommit,
  "Leads view (\\d+), but takes no requests now": (w, id, vid) => isNewest(w, vid, id) && isIdle(w, id),
  "Cannot reach (.), the primary of view (\\d+)": (w, id, primary, vid) =>
    isNewest(w, vid, primary) && !w.groupOf(id).includes(primary),
  "Logs what (.) sends in view (\\d+)": (w, id, primary, vid) =>
    isCurrent(w, id, vid) &&
    isNewest(w, vid, primary) &&
    w.statuses[id].role === "backup" &&
    w.groupOf(id).includes(primary),
  "Is not a member of view (\\d+)": (w, id, vid) => isCurrent(w, id, vid) && w.statuses[id].role === "learner",
  "Copies the log until (.) admits it": (w, id, primary) =>
    w.newest.primary === primary && w.groupOf(id).includes(primary),
};

function badgesOf(w, id) {
  const isRunning = w.running.includes(id);
  const { role, vid } = w.statuses[id] ?? {};
  const first = !isRunning ? w.conditionOf(id) : vid === 0 ? "starting" : vid < w.newest.vid ? "outdated" : role;
  if (w.cutOff.has(id)) return [first, "cut off"];
  return isRunning && !w.majority.includes(id) ? [first, "no majority"] : [first];
}

const NETWORK = {
  "There is no partition": (w) => w.far.size === 0,
  "The clients are on the side of (.*), apart from (.*)": (w, _, near, far) => {
    const isNear = (id) => w.far.has(id) === w.far.has("clients");
    return same([...idsIn(near), ...idsIn(far)], IDS) && idsIn(near).every(isNear) && !idsIn(far).some(isNear);
  },
};

const CLIENT = {
  "wants the lock": (_, { token, wantsLock }) => wantsLock && token === undefined,
  "is idle": (_, { token, wantsLock }) => !wantsLock && token === undefined,
  "has token ([\\d,]+)(, from its cache)?": (w, { token }, shown, cached) =>
    tokenOf(shown) === token && token === w.highestToken && !!cached === token % 2 ** 24 > 0,
  "still has token ([\\d,]+), but the lock has moved on": (w, { token }, shown) =>
    tokenOf(shown) === token && token < w.highestToken,
};

const votesOf = (w, vid, kind, name) =>
  w.votes.filter((vote) => vote.vid === vid && vote.kind === kind && (name === undefined || vote.name === name));
/** The acceptances of this view by nodes that proposed it. */
const proposalsOf = (w, { vid }) =>
  votesOf(w, vid, "accepted").filter(
    ({ id, name, value }) => name.endsWith(`${id})`) && viewName(value) === viewName(w.views[vid]),
  );
const hasProposed = (w, change, id) => proposalsOf(w, change).some((vote) => vote.id === id);
const winnerOf = (w, vid) =>
  w.views[vid] && proposalsOf(w, { vid }).findLast(({ id }) => id === w.views[vid].decider)?.name;

/** For each ballot that proposed the view, the nodes whose promise its proposer had when it stored the proposal. */
const promisersOf = (w, change) =>
  proposalsOf(w, change).map(({ id, name, at }) => {
    const isOfBallot = (one) => one.instance === change.vid && nameOf(one.ballot) === name && one.at < at;
    return [id, ...w.arrivals("promise").flatMap((one) => (isOfBallot(one) ? one.from : []))];
  });
const keptOf = ({ view, added }) => idsOf(view).filter((id) => !added.includes(id));

const VIEW = {
  "Ballots have come from (.*)": (w, { vid }, ids) =>
    !w.views[vid] && idsIn(ids).every((id) => votesOf(w, vid, "promised").some(({ name }) => name.endsWith(`${id})`))),
  "All nodes were new, so (.) made this view without a ballot": (_, { vid, view }, id) =>
    vid === 1 && view.decider === id,
  "The smallest id leads": (_, { view }) => view.primary === "a",
  "(.) restarted, and a primary never resumes its view": (w, change, id) =>
    change.previous.primary === id && proposalsOf(w, change).some((vote) => vote.id === id && vote.hasRestarted),
  "(.) suspected (.) \\((.*)\\)": (w, change, id, suspect, reason) =>
    hasProposed(w, change, id) &&
    [id, suspect].includes(change.previous.primary) &&
    idsOf(change.previous).includes(suspect) &&
    (!/refuses/.test(reason) || w.events.some(({ action }) => action?.type === "kill" && action.id === suspect)),
  "No promise came in time from (.*)": (w, change, ids) =>
    promisersOf(w, change).some((all) => idsIn(ids).every((id) => change.dropped.includes(id) && !all.includes(id))),
  "A suspected primary is left out": (_, { previous, dropped }) => dropped.includes(previous.primary),
  "A ballot does not wait for a suspect's promise, which leaves out (.*)": (w, change, ids) =>
    hasProposed(w, change, change.previous.primary) && idsIn(ids).every((id) => change.dropped.includes(id)),
  "The admission keeps (.*)": (_, change, ids) => change.added.length > 0 && same(idsIn(ids), keptOf(change)),
  "The members that promised in time stay(?:, even if suspected)?: (.*)": (w, change, ids) =>
    promisersOf(w, change).some((all) =>
      same(
        idsIn(ids),
        keptOf(change).filter((id) => all.includes(id)),
      ),
    ),
  "A view needs 3 members, so it keeps (.*) without a promise": (w, change, ids) =>
    change.dropped.length === 0 &&
    promisersOf(w, change).some((all) =>
      same(
        idsIn(ids),
        keptOf(change).filter((id) => !all.includes(id)),
      ),
    ),
  "(.) had caught up as a learner, so (.) admitted it": (w, change, learner, id) =>
    same(change.added, [learner]) && change.previous.primary === id && hasProposed(w, change, id),
  "An acceptor held an undecided value, so (.) ran a ballot to its end": (w, change, id) =>
    hasProposed(w, change, id) && new Set(votesOf(w, change.vid, "accepted").map(({ name }) => name)).size > 1,
  "(.) is still a member, so it stays the primary": (_, { view, previous }, id) =>
    view.primary === id && previous.primary === id,
  "(.) leads, because it has the smallest id of the members that remain": (_, { view, previous, dropped }, id) =>
    view.primary === id && idsOf(view)[0] === id && dropped.includes(previous.primary),
  "Fewer than 3 members would have remained, so all stay, and (.) leads as the proposer": (w, change, id) =>
    change.view.primary === id && hasProposed(w, change, id) && change.dropped.length + change.added.length === 0,
};

const votersOf = (w, { vid, name }, kind) => votesOf(w, vid, kind, name).map(({ id }) => id);

/** The ballots whose values the proposer knew of when it proposed, lowest first. */
function reportedTo(w, { vid, name }) {
  const [{ id, at }] = votesOf(w, vid, "accepted", name);
  const own = votesOf(w, vid, "accepted").filter((vote) => vote.id === id && vote.at < at);
  const promises = w
    .arrivals("promise")
    .filter((one) => one.instance === vid && nameOf(one.ballot) === name && one.at < at);
  // The proposer proposes as soon as it may, and stores that later. So only the first two promises certainly count.
  const reported = (some) => [...own.map(({ value }) => value), ...some.flatMap(({ reports }) => reports?.value ?? [])];
  return { certainly: reported(promises.slice(0, 2)), possibly: reported(promises) };
}

const valueIn = (w, { vid, name }) => viewName(votesOf(w, vid, "accepted", name)[0].value);

const BALLOT = {
  "Prepare: sent by (.)": (w, ballot, id) =>
    ballot.name.endsWith(`${id})`) && votersOf(w, ballot, "promised")[0] === id,
  "Promised: (.*)": (w, ballot, ids) => same(idsIn(ids), votersOf(w, ballot, "promised")),
  "Accepted: (.*)": (w, ballot, ids) => same(idsIn(ids), votersOf(w, ballot, "accepted")),
  "Refused: (prepare|a repeated prepare|accept), by (.*), (while in touch with the primary|for a higher ballot)": (
    w,
    { vid, name },
    message,
    ids,
    reason,
  ) =>
    idsIn(ids).every((id) => {
      const isOfBallot = (one) => one?.instance === vid && nameOf(one.ballot) === name;
      const asked = w.arrivals(message.split(" ").at(-1)).filter((one) => one.to === id && isOfBallot(one));
      const [promise] = votesOf(w, vid, "promised", name).filter((vote) => vote.id === id);
      const fits = (at) => message === "accept" || promise?.at < at === (message !== "prepare");
      const isRefusal = ({ from, sent }, at) =>
        from === id && isOfBallot(sent) && sent.sticky === reason.startsWith("while") && at > asked[0]?.at && fits(at);
      return w.events.some(isRefusal) && (message !== "a repeated prepare" || asked.length > 1);
    }),
  "Value: (.*)": (w, ballot, value) => valueIn(w, ballot) === value,
  "No promise had reported a value, so (.) built this one": (w, ballot, id) =>
    ballot.name.endsWith(`${id})`) && reportedTo(w, ballot).certainly.length === 0,
  "Adopted from ballot (.*), because a promise reported it": (w, ballot, name) =>
    valueIn(w, { ...ballot, name }) === valueIn(w, ballot) &&
    reportedTo(w, ballot).possibly.map(viewName).includes(valueIn(w, ballot)),
  "Outcome: a majority accepted, and the view was decided": (w, ballot) =>
    winnerOf(w, ballot.vid) === ballot.name && votersOf(w, ballot, "accepted").length >= 3,
  "Outcome: a majority accepted, so the value is chosen": (w, ballot) => votersOf(w, ballot, "accepted").length >= 3,
  "Outcome: abandoned for the higher ballot (.*)": (w, ballot, name) => {
    const own = w.votes
      .filter(({ id, vid }) => vid === ballot.vid && ballot.name.endsWith(`${id})`))
      .map(({ name }) => name);
    return own.indexOf(name) > own.lastIndexOf(ballot.name) && winnerOf(w, ballot.vid) !== ballot.name;
  },
  "Outcome: ballot (.*) decided the view instead": (w, ballot, name) =>
    winnerOf(w, ballot.vid) === name && name !== ballot.name,
  "Outcome: (\\d) of the 3 (promises|acceptances) that it needs": (w, ballot, n, kind) =>
    !w.views[ballot.vid] && new Set(votersOf(w, ballot, kind === "promises" ? "promised" : "accepted")).size === +n,
  "Outcome: no value so far": (w, ballot) => votersOf(w, ballot, "accepted").length === 0,
};

const entryAt = (w, stamp) => w.appended.find((entry) => stampOf(entry) === stamp);
const holdersOf = (w, stamp) => IDS.filter((id) => w.disks[id].log.some((entry) => stampOf(entry) === stamp));
const isOf = (entry) => (one) => one.session.seqno === entry.session.seqno && one.number === entry.number;
const hasArrived = (w, type, stamp, test) =>
  w
    .arrivals(type)
    .filter(isOf(entryAt(w, stamp)))
    .some(test);
const isClientOf = (w, { session }, name) =>
  w.arrivals("request").some((one) => one.from === name && one.session.seqno === session.seqno);

/** The subject is the request's client, its command and its viewstamp. */
const REQUEST = {
  "No client has asked for the lock yet": (w) => w.arrivals("request").length === 0,
  "The (\\w+) of (\\w+) is in no log": (_, { steps }) => !steps.some(({ text }) => / logs it /.test(text)),
  "The (\\w+) of (\\w+) has viewstamp (\\S+)": (w, _, command, client, stamp) =>
    entryAt(w, stamp).command === command && isClientOf(w, entryAt(w, stamp), client),
  "Logged by (.*)": (w, { stamp }, ids) => same(idsIn(ids), holdersOf(w, stamp)),
  "Executed by (.*)": (w, { stamp }, ids) => {
    const executors = holdersOf(w, stamp).filter((id) => w.statuses[id]?.applied >= entryAt(w, stamp).seqno);
    return same(
      idsIn(ids).filter((id) => !w.dead.has(id)),
      executors,
    );
  },
  "(\\w+) sends (\\w+)": (_, { client, command }, ...shown) => shown.join() === [client, command].join(),
  "The request reaches (.)": (w, { stamp }, id) =>
    stamp ? hasArrived(w, "request", stamp, ({ to }) => to === id) : w.arrivals("request").some(({ to }) => to === id),
  "(.) answers (BUSY|NOTPRIMARY|SESSION_EXPIRED)": (w, { client }, id) =>
    w.events.some(({ routes }) => routes?.[`${id} ${client}`]),
  "(.) logs it as (\\S+), and sends it to the backups": (w, { stamp }, id, logged) =>
    w.views[entryAt(w, logged).vid].primary === id && isOf(entryAt(w, stamp))(entryAt(w, logged)),
  "(.) acknowledges (\\S+)": (w, _, id, stamp) =>
    w.arrivals("invoked").some(({ from, to, vid, seqno }) => {
      return (
        from === id &&
        to === w.views[vid].primary &&
        seqno >= entryAt(w, stamp).seqno &&
        idsOf(w.views[vid]).includes(id)
      );
    }) && w.appended.some((entry) => entry.id === id && stampOf(entry) === stamp),
  "(.) drops (\\S+), which a newer view's log lacks": (w, _, id, stamp) =>
    w.events.some(
      (one) => one.id === id && one.record.kind === "truncate" && one.record.seqno < entryAt(w, stamp).seqno,
    ),
  'Every member has it, so (.) has executed it, and replies(?: "(?:granted|queued)")?': (w, { stamp }, id) =>
    w.views.some((view) => view.primary === id && idsOf(view).every((member) => holdersOf(w, stamp).includes(member))),
  "The same entry grants the lock to (\\w+)": (_, { command }) => command === "release",
  "The reply reaches (\\w+)": (w, { stamp, client }, name) =>
    name === client && hasArrived(w, "reply", stamp, ({ to }) => to === name),
};

const hasLed = (w, id) => w.views.some(({ primary }) => primary === id);
const hadNotice = (w, name) => w.arrivals("notice").some(({ to }) => to === name);
const grantingEntry = (w, token) =>
  w.disks[w.newest.primary].log.find(({ seqno }) => seqno === tokenOf(token) / 2 ** 24);

const REVOCATION = {
  "No cached lock has been revoked": (_, { steps }) => steps.length === 0,
  "Another client asked for the lock that (\\w+) had cached with token ([\\d,]+)": (w, _, name, token) =>
    grantingEntry(w, token) !== undefined && w.arrivals("request").some(({ from }) => from !== name),
  "(.) queues that request, and sends revoke to (\\w+)": (w, { holder }, id, name) => hasLed(w, id) && name === holder,
  "The revoke reaches (\\w+), which stops reusing the lock": (w, { holder }, name) =>
    name === holder && hadNotice(w, name),
  "(.) logs the (release|expiry) of (\\w+)(?:'s session)? as (\\S+)": (w, { holder }, id, what, name, stamp) => {
    const entry = entryAt(w, stamp);
    const isThat = what === "release" ? entry.command === "release" : entry.kind === "end";
    return isThat && w.views[entry.vid].primary === id && name === holder && isClientOf(w, entry, name);
  },
  "(.) sends granted to (\\w+), with token ([\\d,]+)": (w, _, id, _name, token) =>
    hasLed(w, id) && grantingEntry(w, token).kind !== "open",
  "The grant reaches (\\w+)": (w, _, name) => hadNotice(w, name),
};

const OBSTACLE = {
  ...STOPPED,
  "(. is (?:dead|paused|cut off|beyond the partition))": (w, _, text) => isAbsent(w, text),
  "(.) is the primary again": (w, _, id) => w.canCommit && w.newest.primary === id,
  "(.) is running again": (w, _, id) => w.running.includes(id),
  "(.) is in touch with a majority": (w, _, id) => w.majority.includes(id),
  "(.) has already heard of view (\\d+)": (w, _, id, vid) => isCurrent(w, id, vid),
  "view (\\d+) is already decided": (w, _, vid) => w.views[vid] !== undefined,
  "the clients cannot reach the majority": (w) => !w.isLinked("ann", w.majority[0]),
  "every client is paused or stopped": (w) => !w.clients.some(isWorking),
  "no holder is paused": (w) => !w.clients.some(({ isPaused, token }) => isPaused && token),
  "(ann|bob|cy) is paused": (w, _, name) => w.client(name).isPaused,
  "(ann|bob|cy) is stopped": (w, _, name) => !w.client(name).wantsLock,
  "(bob|cy) wants the lock too": (w, _, name) => w.client(name).wantsLock,
};

const GUIDE = {
  "Choose a scene, .*": (_, { scene }) => scene === undefined,
  // `visit.ts` checks that every wait ends.
  "Waiting for .*": (_, { isReady }) => !isReady,
  "The scene cannot go on, because (.*)": (w, { isReady }, text) => !isReady && holds(OBSTACLE, text, w),
  "(.) leads view (\\d+)(?: in place of (.))?": (w, _, id, vid, old) =>
    w.canCommit && isNewest(w, vid, id) && (!old || (old !== id && hasLed(w, old))),
  "(.) is a member of view (\\d+)": (w, _, id, vid) => isNewest(w, vid) && idsOf(w.newest).includes(id),
  "(.) is still in view (\\d+), where it can neither commit nor answer a read": (w, _, id, vid) =>
    w.statuses[id].vid === +vid && vid < w.newest.vid && !w.majority.includes(id),
  "All nodes are members of view (\\d+)": (w, _, vid) => isNewest(w, vid) && w.newest.members.length === 5,
  "Ballots (\\(.*\\)) and (\\(.*\\)) compete for view (\\d+)": (w, _, one, other, vid) =>
    !w.views[vid] && one !== other && [one, other].every((name) => votesOf(w, +vid, "promised", name).length > 0),
  "Ballot (.*) decided view (\\d+)": (w, _, name, vid) => winnerOf(w, +vid) === name,
  "The lock has moved on, but (\\w+) still has token ([\\d,]+), and is about to write": (w, _, name, token) =>
    w.client(name).token === tokenOf(token) && tokenOf(token) < w.highestToken,
  "The ledger refused token ([\\d,]+) of (\\w+)": (w, _, shown, name) =>
    w.writes.some(({ by, token, isAccepted }) => by === name && token === tokenOf(shown) && !isAccepted),
  "Only ann wants the lock, and takes it from its cache": (w) =>
    same(
      w.clients.filter(({ wantsLock }) => wantsLock).map(({ name }) => name),
      ["ann"],
    ) && w.client("ann").lastToken % 2 ** 24 > 0,
  "The lock has passed to bob": (w) => w.client("bob").lastToken > 0,
  "First the primary had to revoke the cached lock of ann, in the steps .*": (w) =>
    hadNotice(w, "ann") || w.appended.some(({ kind }) => kind === "end"),
  "A primary gives each request a viewstamp, .*|Every member has every committed entry, .*": lesson,
  "A new view needs 3 of the 5 nodes, .*|A returning node first drops .*|Any backup that suspects .*": lesson,
  "Each needs 3 promises, .*|A proposer that is shut out .*|A reuse needs no message, .*": lesson,
  "Each grant of the lock has .*|The ledger refuses a token below .*|No lock can stop a paused process, .*": lesson,
};

const TABLES = [SHORTAGE, OUTLOOK, NODE, NETWORK, CLIENT, VIEW, BALLOT, REQUEST, REVOCATION, OBSTACLE, GUIDE];
const PATTERNS = new Map(TABLES.flatMap(Object.keys).map((source) => [source, new RegExp(`^(?:${source})$`)]));

function holds(table, sentence, w, subject?) {
  for (const [source, predicate] of Object.entries(table)) {
    const match = PATTERNS.get(source).exec(sentence);
    if (match !== null) return predicate(w, subject, ...match.slice(1));
  }
  return false;
}

/** Lists the statements of the report that are false, unknown or missing. */
export function falsehoods(report, w: World): string[] {
  const found = w.leaks.map((route) => `a message got through: ${route}`);
  const say = (table, text, subject?) => {
    for (const sentence of text.replaceAll(/\b[Nn]ode (?=[a-e]\b)|\.$/g, "").split(". "))
      if (!holds(table, sentence, w, subject)) found.push(sentence);
  };
  const show = (what, shown, real) => {
    const [one, other] = [shown, real].map((value) => JSON.stringify(value));
    if (one !== other) found.push(`${what} shows ${one}, and not ${other}`);
  };

  show("the outlook", report.outlook.label, labelOf(w));
  say(OUTLOOK, report.outlook.text);
  say(GUIDE, report.guide.text, report.guide);
  say(NETWORK, report.network.text);
  show("the far side", report.network.places.flatMap(({ id, isFar }) => (isFar ? id : [])).sort(), [...w.far].sort());
  show("the ledger", report.writes, w.writes.slice(-4).reverse());
  for (const { name, text, isPaused } of report.clients) {
    say(CLIENT, text, w.client(name));
    show(`the pause of ${name}`, isPaused, w.client(name).isPaused);
  }

  show(
    "the nodes",
    report.nodes.map(({ id }) => id),
    IDS,
  );
  for (const { id, badges, text, log } of report.nodes) {
    say(NODE, text, id);
    show(`node ${id}`, badges, badgesOf(w, id));
    show(`the log of ${id}`, log.map(stampOf), w.disks[id].log.slice(-8).map(stampOf));
    for (const entry of log) {
      if (!w.dead.has(id)) show(`${stampOf(entry)} at ${id}`, entry.isCommitted, entry.seqno <= w.statuses[id].commit);
      if (entry.isCommitted) show(`the copies of ${stampOf(entry)}`, holdersOf(w, stampOf(entry)).length >= 3, true);
    }
  }

  show("the newest view", report.views.find(({ title }) => title !== "not decided")?.vid, w.newest?.vid);
  for (const { vid, title, text, ballots, omitted } of report.views) {
    const [view, previous] = [w.views[vid], w.views[vid - 1]];
    const lacking = (one, other) => (view && previous ? idsOf(one).filter((id) => !idsOf(other).includes(id)) : []);
    const [added, dropped] = [lacking(view, previous), lacking(previous, view)];
    const fate =
      view && view === w.newest && !w.running.includes(view.primary) ? ` (${w.conditionOf(view.primary)})` : "";
    show(`view ${vid}`, title, view ? viewName(view) + fate : "not decided");
    say(VIEW, text, { vid, view, previous, added, dropped });
    show(
      `what view ${vid} leaves unexplained`,
      (view && previous ? [...idsOf(view), ...dropped] : []).filter((id) => !idsIn(text).includes(id)),
      [],
    );
    show(`the winner of view ${vid}`, ballots.find(({ isWinner }) => isWinner)?.name, winnerOf(w, vid));
    show(
      `the number of ballots for view ${vid}`,
      ballots.length + omitted,
      new Set(votesOf(w, vid, "promised").map(({ name }) => name)).size,
    );
    for (const { name, lines } of ballots) say(BALLOT, lines.join(" "), { vid, name });
  }

  const [, command, client, stamp] = /^The (\w+) of (\w+)(?: has viewstamp (\S+)\.)?/.exec(report.request.text) ?? [];
  const [, holder] = /that (\w+) had cached/.exec(report.revocation.text) ?? [];
  for (const [table, trace] of [
    [REQUEST, report.request],
    [REVOCATION, report.revocation],
  ]) {
    for (const { text } of [trace, ...trace.steps])
      say(table, text, { command, client, stamp, holder, steps: trace.steps });
  }
  return found;
}
