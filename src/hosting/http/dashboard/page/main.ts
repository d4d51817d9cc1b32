/**
 * The dashboard's page. It runs in the browser only: `npm run dashboard` bundles this folder into page.generated.ts.
 * @module
 */
import { h, render } from "preact";
import { useContext, useEffect, useLayoutEffect, useRef, useState } from "preact/hooks";
import type { JobProblems, Overview } from "../api.ts";
import { misplacedIn, mistakeIn } from "./address.ts";
import { type CallError, currentSignIn, hasCredential, setCredential } from "./api-client.ts";
import { discardDrafts } from "./drafts.ts";
import { clock, duration, plural } from "./format.ts";
import { badge, button, el, elWith, notice, type Tone, userText, type View } from "./html.ts";
import { JobsTab } from "./jobs/tab.ts";
import { KeysTab } from "./keys.ts";
import { LocksTab } from "./locks.ts";
import { MachinesTab } from "./machines.ts";
import { Outcome } from "./outcome.ts";
import { addressOf, clusterIdOf, type OverviewProps, OverviewTab, servingPrimary, versionOf } from "./overview.ts";
import { Place, usePlace } from "./place.ts";
import { Age, setFrozen, usePoll } from "./poll.ts";
import { type Reading, sampleOf } from "./samples.ts";
import { noteClocks } from "./send.ts";
import { SessionsTab } from "./sessions.ts";
import { SignIn } from "./sign-in.ts";
import { keepFocus, keepSelection } from "./steadiness.ts";
import { stopStoring } from "./storage.ts";
import { confirmSignIn, endSignIn } from "./user.ts";
import { mergedViews } from "./views.ts";

const HISTORY_MS = 10 * 60_000;

/** A new credential gets a new `Dashboard`, so nothing that the previous one could read stays on the page. */
function App(): View {
  const [signIns, setSignIns] = useState(0);
  const signIn = (credential: string): void => {
    endSignIn();
    setCredential(credential);
    setFrozen(false);
    setSignIns(signIns + 1);
  };
  return h(Place.Provider, { value: usePlace() }, h(Dashboard, { key: signIns, signIn }));
}

function Dashboard({ signIn }: { readonly signIn: (credential: string) => void }): View {
  const { data, error } = useOverview();
  const { hash } = useContext(Place);
  const [tab = "", query] = hash.slice(1).split(/\?(.*)/);
  const hasJobs = data !== undefined && versionOf(data.overview, "viewstampJobs") > 0;
  const jobs = usePoll("listing", hasJobs, async (call) => (hasJobs ? call("troubles", {}) : undefined)).data;
  const [isFrozen, freeze] = useState(false);
  const [tone, health] = healthOf(data?.overview, jobs, error);
  useEffect(() => {
    document.title = `${tone === "good" || tone === "plain" ? "" : `${health} · `}viewstamp`;
  }, [tone, health]);
  const isRefused = error?.code === "Unauthorized";
  useLayoutEffect(() => (isRefused ? endSignIn() : undefined), [isRefused]);

  if (isRefused) return h(SignIn, { refusal: hasCredential() ? error.message : "", onSubmit: signIn });
  if (data === undefined) return el("main", error ? notice("bad", error.message) : el("p.empty", "Loading…"));

  const { overview } = data;
  const { isAdmin, subject } = overview;
  const runs = (machine: string): boolean => versionOf(overview, machine) > 0;
  const parameters = new URLSearchParams(query);
  const tabs = [
    { label: "Overview", isOffered: true, view: h(OverviewTab, { ...data, jobs }) },
    {
      label: "Locks",
      isOffered: runs("locks"),
      view: h(LocksTab, { overview, session: parameters.get("session") ?? "" }),
    },
    { label: "Sessions", isOffered: isAdmin, view: h(SessionsTab, { overview, hasLocks: runs("locks") }) },
    { label: "Keys", isOffered: runs("kv"), view: h(KeysTab, { query: parameters }) },
    {
      label: "Jobs",
      isOffered: hasJobs,
      view: h(JobsTab, { isAdmin, query: parameters }),
    },
    { label: "Machines", isOffered: true, view: h(MachinesTab, { overview, query: parameters }) },
  ].filter(({ isOffered }) => isOffered);
  const shown = tabs.find(({ label }) => label.toLowerCase() === tab) ?? tabs[0]!;
  const links = tabs.map(({ label }) =>
    elWith("a", { href: `#${label.toLowerCase()}`, "aria-current": label === shown.label ? "page" : undefined }, label),
  );
  const toggleFreeze = (): void => {
    setFrozen(!isFrozen);
    freeze(!isFrozen);
  };
  const mistake =
    misplacedIn(location.search, hash) ?? (shown.label.toLowerCase() === tab ? mistakeIn(tab, parameters) : undefined);
  return [
    el(
      "header.top",
      el("h1", "viewstamp"),
      el("nav", links),
      elWith(
        "a.health",
        { href: "#overview", "aria-live": "polite" },
        isFrozen ? badge("plain", `Frozen at ${clock(data.wallMs)}`) : badge(tone, health),
      ),
      el(
        "div.tools",
        subject !== undefined && el("span.dim.subject", userText(subject)),
        button(isFrozen ? "Unfreeze" : "Freeze", toggleFreeze, { class: "quiet" }),
        hasCredential() && button("Sign out", () => signIn(""), { class: "quiet" }),
      ),
    ),
    el(
      "main",
      error ? disconnected(data, error) : shown !== tabs[0] && !overview.isCurrent && outOfTouch(data),
      el(error ? "div.tab.stale" : "div.tab", mistake ? notice("bad", userText(mistake, 500)) : shown.view),
      el("div.notes", h(Age, {}), h(Outcome, {})),
    ),
  ];
}

/** Polls the overview, and keeps the charts' history while other tabs are shown. */
function useOverview(): { readonly data: OverviewProps | undefined; readonly error: CallError | undefined } {
  const last = useRef<OverviewProps | undefined>(undefined);
  const lastReading = useRef<Reading | undefined>(undefined);
  return usePoll("status", "", async (call) => {
    const [before, earlier] = [last.current, lastReading.current];
    // The chart shows a gap for a time without answers.
    lastReading.current = undefined;
    const signIn = currentSignIn();
    const overview = await call("overview", {});
    noteClocks(overview);
    if (!signIn.aborted) confirmSignIn();
    const primary = servingPrimary(overview);
    lastReading.current = primary && { ...primary, at: performance.now() - primary.ageMs };
    const sample = sampleOf(earlier, lastReading.current, Date.now());
    const { wallMs } = sample;
    const samples = [...(before?.samples ?? []).filter((one) => wallMs - one.wallMs < HISTORY_MS), sample];
    const isSameCluster = before !== undefined && clusterIdOf(before.overview) === clusterIdOf(overview);
    const views = mergedViews(isSameCluster ? before.views : [], overview.views, wallMs);
    const currentAt = overview.isCurrent ? wallMs : before?.currentAt;
    last.current = { overview, wallMs, currentAt, samples, views };
    return last.current;
  });
}

function healthOf(
  overview: Overview | undefined,
  jobs: JobProblems | undefined,
  error: CallError | undefined,
): [Tone, string] {
  if (error?.code === "Unauthorized" || overview === undefined) return ["plain", ""];
  if (error !== undefined) return ["bad", "Disconnected"];
  if (!overview.serving) return ["bad", "Not serving"];
  const problems = overview.problems.length + overview.warnings.length + (jobs?.unattended.total ?? 0);
  return problems === 0 ? ["good", "Healthy"] : ["warn", `Serving, ${plural(problems, "problem")}`];
}

function outOfTouch({ overview: { self }, wallMs, currentAt }: OverviewProps): View {
  const when = currentAt === undefined ? "before this page was opened" : `${duration(wallMs - currentAt)} ago`;
  const text = ` is not in touch with a serving primary, so this list may be out of date. It was last current ${when}.`;
  return notice("warn", "Node ", userText(self), text);
}

/** It names no node, because a proxy may have given the unanswered calls to any of them. */
function disconnected({ overview: { nodes }, wallMs }: OverviewProps, { message }: CallError): View {
  return notice(
    "bad",
    `No update from this address since ${clock(wallMs)}: ${message}. The page keeps trying.`,
    nodes.length > 1 && [" The nodes' own pages:", nodes.map((node) => [" ", addressOf(node)])],
  );
}

keepFocus();
keepSelection();
render(h(App, {}), document.body);

// A browser may keep a page that is left, and show it again on Back. Its sign-in may have ended by then.
addEventListener("pagehide", ({ persisted }) => {
  if (!persisted) return;
  stopStoring();
  discardDrafts();
  render(null, document.body);
});
addEventListener("pageshow", ({ persisted }) => persisted && location.reload());
