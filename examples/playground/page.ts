/**
 * Draws the state that the Worker sends, and sends it the visitor's actions.
 * @module
 */
import { type ComponentChild, h, render } from "preact";
import type { Action, ClientState, ClusterState, LogEntry, NodeState } from "./protocol.ts";
import { SCENES, type Scene } from "./scenes.ts";

/** The bundled worker.ts, which main.ts puts here so that the page is one file. */
declare const WORKER_SOURCE: string;

interface Progress {
  readonly scene: Scene;
  readonly step: number;
  readonly start: ClusterState;
  /** `undefined` while the step waits for the cluster. */
  result?: string;
}

const worker = new Worker(URL.createObjectURL(new Blob([WORKER_SOURCE], { type: "text/javascript" })));
const send = (action: Action): void => worker.postMessage(action);
let state: ClusterState;
let progress: Progress | undefined;

worker.addEventListener("message", ({ data }: MessageEvent<ClusterState>) => {
  state = data;
  const step = progress?.scene.steps[progress.step];
  if (progress !== undefined && step?.isDone(state, progress.start))
    progress.result ??= step.result(state, progress.start);
  render(page(), document.querySelector("main")!);
});

function play(scene: Scene, step: number): void {
  progress = { scene, step, start: state };
  for (const action of scene.steps[step]!.actions(state)) send(action);
}

function page(): ComponentChild {
  return [
    guide(),
    h("section", { class: "nodes", "aria-label": "Nodes" }, state.nodes.map(nodeCard)),
    h(
      "div",
      { class: "panels" },
      panel("Clients", "They take turns with one lock.", state.clients.map(clientRow)),
      panel(
        "Ledger",
        "Each holder writes here with its token.",
        state.writes.map(({ by, token, isAccepted }) =>
          h(
            "li",
            null,
            h("b", null, by),
            h("span", null, `token ${token.toLocaleString("en")}`),
            badge(isAccepted ? "accepted" : "refused"),
          ),
        ),
      ),
      panel(
        "Views",
        "The members, with the primary in bold.",
        state.views.map(({ vid, primary, members }) =>
          h(
            "li",
            null,
            h("span", { class: `entry view-${vid % 4}` }, `view ${vid}`),
            h("span", null, ...members.map((id) => h(id === primary ? "b" : "span", null, `${id} `))),
          ),
        ),
      ),
    ),
  ];
}

function guide(): ComponentChild {
  const next = progress?.result === undefined ? undefined : progress.scene.steps[progress.step + 1];
  const text =
    progress === undefined
      ? "Choose a scene, or break things yourself with the buttons below."
      : (progress.result ?? progress.scene.steps[progress.step]!.waiting);
  return h(
    "section",
    { class: "card guide", "aria-label": "Guided scenes" },
    h(
      "div",
      { class: "buttons" },
      SCENES.map((scene) =>
        h("button", { "aria-pressed": scene === progress?.scene, onClick: () => play(scene, 0) }, scene.title),
      ),
    ),
    h("p", { role: "status" }, text),
    next && h("button", { class: "next", onClick: () => play(progress!.scene, progress!.step + 1) }, next.button),
  );
}

function nodeCard({ id, condition, isCutOff, role, isActive, vid, commit, log }: NodeState): ComponentChild {
  const label = condition !== "running" ? condition : role === "none" ? "starting" : role;
  const isKilled = condition === "killed";
  return h(
    "article",
    { class: `card node ${condition} ${isCutOff ? "cut-off" : ""}`, "aria-label": `Node ${id}` },
    h("header", null, h("h2", null, id), badge(label), isCutOff && badge("cut off")),
    h("p", { class: "hint" }, `view ${vid}${isActive && condition === "running" ? "" : ", not serving"}`),
    h("ol", { class: "log" }, ...log.map((entry) => logEntry(entry, commit))),
    h(
      "div",
      { class: "buttons" },
      isKilled ? button("Restart", "restart", id) : button("Kill", "kill", id),
      condition === "paused" ? button("Resume", "resume", id) : button("Pause", "pause", id, isKilled),
      isCutOff ? button("Reconnect", "reconnect", id) : button("Cut off", "cutOff", id),
    ),
  );
}

function logEntry({ vid, seqno, kind }: LogEntry, commit: number): ComponentChild {
  const pending = seqno > commit ? "pending" : "";
  return h("li", { key: seqno, class: `entry view-${vid % 4} ${pending}`, title: kind }, `${vid}.${seqno}`);
}

function clientRow({ name, isPaused, token }: ClientState): ComponentChild {
  return h(
    "li",
    null,
    h("b", null, name),
    h("span", null, token === undefined ? "waits" : `holds token ${token.toLocaleString("en")}`),
    isPaused && badge("paused"),
    isPaused ? button("Resume", "resume", name) : button("Pause", "pause", name),
  );
}

function panel(title: string, hint: string, rows: ComponentChild[]): ComponentChild {
  const heading = [h("h2", null, title), h("p", { class: "hint" }, hint)];
  return h("section", { class: "card", "aria-label": title }, heading, h("ul", null, rows));
}

function badge(text: string): ComponentChild {
  return h("span", { class: `badge ${text.replace(" ", "-")}` }, text);
}

function button(label: string, type: Action["type"], id: string, disabled = false): ComponentChild {
  return h("button", { disabled, "aria-label": `${label} ${id}`, onClick: () => send({ type, id }) }, label);
}
