/**
 * Draws the Worker's reports, and sends it the visitor's actions. A button stays in place when its meaning changes, so
 * that it keeps the keyboard's focus.
 * @module
 */
import { type ComponentChild, h, render } from "preact";
import { SESSION_TTL_MS } from "./cluster/settings.ts";
import { count, tokenName, viewstampName } from "./explain/words.ts";
import type {
  Action,
  BallotCard,
  ClientRow,
  GuideCard,
  NetworkCard,
  NodeCard,
  Report,
  TraceCard,
  ViewCard,
  Write,
} from "./protocol.ts";

/** The bundled worker.ts, which main.ts puts here so that the page is one file. */
declare const WORKER_SOURCE: string;

const ABOUT_VIEWS =
  "A view names the members, which log every request, and their primary. A returning node is a learner until a view " +
  "admits it, which takes longer each time. Paxos chooses each view: open one to see its ballots.";

const worker = new Worker(URL.createObjectURL(new Blob([WORKER_SOURCE], { type: "text/javascript" })));
worker.addEventListener("message", ({ data }: MessageEvent<Report>) =>
  render(page(data), document.querySelector("main")!),
);

function page({ outlook, guide, nodes, network, clients, writes, views, request, revocation }: Report): ComponentChild {
  return [
    h(
      "p",
      { class: `outlook ${classOf(outlook.label)}`, role: "status" },
      h("b", null, outlook.label),
      " ",
      h("span", null, outlook.text),
    ),
    guideCard(guide),
    h("section", { class: "nodes", "aria-label": "Nodes" }, nodes.map(nodeCard)),
    panel("Network", "Press a name to move it across the line.", networkMap(network)),
    h(
      "div",
      { class: "columns" },
      column(
        panel(
          "Views",
          ABOUT_VIEWS,
          views.map((view) => viewCard(view, guide.openVid)),
        ),
      ),
      column(
        panel(
          "Clients",
          `They take turns with one lock. A silent holder keeps it until its session expires, after ${SESSION_TTL_MS / 1000} s.`,
          h("ul", { class: "rows" }, clients.map(clientRow)),
        ),
        panel(
          "Ledger",
          "Each holder writes here with its fencing token.",
          h("ul", { class: "rows" }, writes.map(writeRow)),
        ),
        panel("A revocation", "A client that is alone keeps the lock in its cache.", [
          buttons(
            button("Follow the latest", { type: "followRevocation" }, { "aria-label": "Follow the latest revocation" }),
          ),
          trace(revocation),
        ]),
      ),
      column(
        panel("A request", "Follow the latest:", [
          buttons(
            button("acquire", { type: "follow", command: "acquire" }, { "aria-label": "Follow the latest acquire" }),
            button("release", { type: "follow", command: "release" }, { "aria-label": "Follow the latest release" }),
          ),
          trace(request),
        ]),
      ),
    ),
  ];
}

function guideCard({ scenes, scene, text, button: label, isReady }: GuideCard): ComponentChild {
  return h(
    "section",
    { class: "card guide", "aria-label": "Scenes" },
    buttons(
      ...scenes.map((title) => button(title, { type: "begin", scene: title }, { "aria-pressed": title === scene })),
      button("Start over", { type: "startOver" }, { class: "start-over" }),
    ),
    h("p", { class: "text", "aria-live": "polite" }, text),
    button(label, { type: "next" }, { class: "next", "aria-disabled": !isReady }),
  );
}

function nodeCard({ id, condition, isCutOff, badges, text, log }: NodeCard): ComponentChild {
  const entries = log.map((entry) =>
    h(
      "li",
      { key: entry.seqno, class: `${viewClass(entry.vid)} ${entry.isCommitted ? "" : "pending"}` },
      viewstampName(entry),
    ),
  );
  return h(
    "article",
    { class: `card node ${badges.map((name) => `is-${classOf(name)}`).join(" ")}`, "aria-label": `Node ${id}` },
    h("header", null, h("h2", null, id), badges.map(badge)),
    h("p", { class: "text" }, text),
    h("ol", { class: "log", "aria-label": "Log" }, entries),
    buttons(
      condition === "dead" ? buttonFor(id, "Restart", "restart") : buttonFor(id, "Kill", "kill"),
      condition === "paused"
        ? buttonFor(id, "Resume", "resume")
        : buttonFor(id, "Pause", "pause", condition === "dead"),
      isCutOff ? buttonFor(id, "Reconnect", "reconnect") : buttonFor(id, "Cut off", "cutOff"),
    ),
  );
}

function networkMap({ text, places }: NetworkCard): ComponentChild {
  const isSplit = places.some(({ isFar }) => isFar);
  const names = places.map(({ id, isFar }) =>
    button(id, { type: "move", id }, { "aria-label": `Move ${id}`, "aria-pressed": isFar }),
  );
  return [
    h("div", { class: `sides ${isSplit ? "split" : ""}` }, names),
    h("p", { class: "text" }, text),
    buttons(
      isSplit
        ? button("Heal", { type: "partition", farSide: [] })
        : button("Partition", { type: "partition", farSide: ["a", "b"] }),
    ),
  ];
}

function clientRow({ name, isPaused, wantsLock, text }: ClientRow): ComponentChild {
  return h(
    "li",
    null,
    h("b", null, name),
    h("span", null, h("span", { class: "text" }, text), " ", isPaused && badge("paused")),
    isPaused ? buttonFor(name, "Resume", "resume") : buttonFor(name, "Pause", "pause"),
    wantsLock ? buttonFor(name, "Stop", "stop") : buttonFor(name, "Start", "start"),
  );
}

function writeRow({ by, token, isAccepted }: Write): ComponentChild {
  return h("li", null, h("b", null, by), h("span", null, tokenName(token)), badge(isAccepted ? "accepted" : "refused"));
}

function viewCard({ vid, title, text, ballots, omitted }: ViewCard, openVid: number | undefined): ComponentChild {
  return h(
    "details",
    { key: vid, open: vid === openVid },
    h(
      "summary",
      { class: "summary" },
      h("span", { class: `badge ${viewClass(vid)}` }, `view ${vid}`),
      " ",
      h("b", null, title),
      h("span", { class: "text" }, text),
    ),
    omitted > 0 && h("p", { class: "hint" }, `Not shown: ${count(omitted, "earlier ballot")} without a value.`),
    ballots.length === 0 ? h("p", { class: "hint" }, "No ballot.") : ballots.map(ballotCard),
  );
}

function ballotCard({ name, isWinner, lines }: BallotCard): ComponentChild {
  const items = lines.map((line) => {
    const [label, ...rest] = line.split(/(?<=:)/);
    return h("li", null, h("b", null, label), h("span", null, rest));
  });
  return h(
    "div",
    { class: `ballot ${isWinner ? "winner" : ""}` },
    h("h3", null, `Ballot ${name}`),
    h("ul", null, items),
  );
}

function trace({ text, steps }: TraceCard): ComponentChild {
  const items = steps.map((step) => h("li", null, h("small", null, `${step.ms} ms`), h("span", null, step.text)));
  return [h("p", { class: "text" }, text), h("ol", { class: "steps" }, items)];
}

function panel(title: string, hint: string, content: ComponentChild): ComponentChild {
  return h(
    "section",
    { class: `card ${classOf(title)}`, "aria-label": title },
    h("h2", null, title),
    h("p", { class: "hint" }, hint),
    content,
  );
}

const column = (...panels: ComponentChild[]): ComponentChild => h("div", { class: "column" }, ...panels);
const buttons = (...all: ComponentChild[]): ComponentChild => h("div", { class: "buttons" }, ...all);
const badge = (text: string): ComponentChild => h("span", { class: `badge ${classOf(text)}` }, text);
const classOf = (text: string): string => text.toLowerCase().replaceAll(" ", "-");
const viewClass = (vid: number): string => `view-${vid % 4}`;

function button(label: string, action: Action, attributes: object = {}): ComponentChild {
  return h("button", { ...attributes, onClick: () => worker.postMessage(action) }, label);
}

function buttonFor(
  id: string,
  label: string,
  type: Extract<Action, { id: string }>["type"],
  isDisabled = false,
): ComponentChild {
  return button(label, { type, id }, { "aria-label": `${label} ${id}`, "aria-disabled": isDisabled });
}
