// A visitor who presses the playground's buttons, and has every report checked. The model's test and the browser's test
// share the visitor, and differ only in their `Surface`.
import * as assert from "uvu/assert";
import type { Action, Report } from "../../../examples/playground/protocol.ts";
import { fc } from "../../harness/properties.ts";
import { falsehoods } from "./reference.ts";
import { World } from "./world.ts";

export interface Surface {
  /** Gets both the name of the button and its action. */
  press(name: string, action: Action): Promise<void> | void;
  /** Lets virtual time pass. */
  look(ms: number): Promise<{ report: Report; truth: unknown }>;
}

type Kind = "fault" | "repair" | "client" | "follow" | "next" | "scene";

function buttonsOf({ nodes, network, clients, guide }: Report): { kind: Kind; name: string; action: Action }[] {
  const about = (id, kind, label, type) => ({ kind, name: `${label} ${id}`, action: { type, id } });
  const isSplit = network.places.some(({ isFar }) => isFar);
  return [
    ...nodes.flatMap(({ id, badges }) => [
      badges.includes("dead") ? about(id, "repair", "Restart", "restart") : about(id, "fault", "Kill", "kill"),
      badges.includes("paused") ? about(id, "repair", "Resume", "resume") : about(id, "fault", "Pause", "pause"),
      badges.includes("cut off")
        ? about(id, "repair", "Reconnect", "reconnect")
        : about(id, "fault", "Cut off", "cutOff"),
    ]),
    ...network.places.map(({ id }) => about(id, "fault", "Move", "move")),
    isSplit
      ? { kind: "repair", name: "Heal", action: { type: "partition", farSide: [] } }
      : { kind: "fault", name: "Partition", action: { type: "partition", farSide: ["a", "b"] } },
    ...clients.flatMap(({ name, isPaused, wantsLock }) => [
      isPaused ? about(name, "repair", "Resume", "resume") : about(name, "client", "Pause", "pause"),
      wantsLock ? about(name, "client", "Stop", "stop") : about(name, "client", "Start", "start"),
    ]),
    ...["acquire", "release"].map((command) => {
      return { kind: "follow", name: `Follow the latest ${command}`, action: { type: "follow", command } };
    }),
    { kind: "follow", name: "Follow the latest revocation", action: { type: "followRevocation" } },
    { kind: "next", name: guide.button, action: { type: "next" } },
    ...guide.scenes.map((scene) => ({ kind: "scene", name: scene, action: { type: "begin", scene } })),
    { kind: "scene", name: "Start over", action: { type: "startOver" } },
  ];
}

const weighted = (weights) => fc.constantFrom(...Object.entries(weights).flatMap(([key, n]) => Array(n).fill(key)));

/** The short waits land inside a ballot or a request. The long ones let suspicions arise and sessions expire. */
const move = fc.record({
  kind: weighted({ fault: 6, repair: 6, client: 2, follow: 2, next: 3 }),
  pick: fc.nat(999),
  ms: weighted({ 0: 3, 40: 1, 90: 1, 130: 1, 170: 1, 250: 1, 600: 2, 1700: 3, 2500: 2, 12000: 1 }).map(Number),
});

export const generatedVisits = (numRuns: number) =>
  fc.sample(
    fc.record({
      scene: fc.nat(5),
      ms: weighted({ 100: 1, 1000: 7 }).map(Number),
      moves: fc.array(move, { minLength: 8, maxLength: 20 }),
    }),
    {
      numRuns,
      unbiased: true,
    },
  );

export class Visitor {
  report: Report;
  world: World;
  readonly #surface: Surface;
  #history: (string | number)[] = [];

  constructor(surface: Surface) {
    this.#surface = surface;
  }

  /** No time passes, so each report shows that the press has acted at once. */
  async press(...names: string[]): Promise<void> {
    for (const name of names) {
      if (this.report === undefined) await this.#look(0);
      const { kind, action } =
        buttonsOf(this.report).find((button) => button.name === name) ?? assert.unreachable(name);
      this.#history = [...(kind === "scene" ? [] : this.#history), name];
      await this.#surface.press(name, action);
      await this.#look(0);
    }
  }

  /** Looks often at first, when most changes. */
  async wait(ms: number): Promise<void> {
    this.#history.push(ms);
    for (let [left, step] = [ms, 50]; left > 0; left -= step, step = Math.min(2 * step, 800))
      await this.#look(Math.min(left, step));
  }

  /** A learner's admission can take 96 s. */
  async until(what: string, isTrue: (report: Report) => unknown, stepMs = 250): Promise<void> {
    this.#history.push(`until ${what}`);
    for (let ms = 0; !isTrue(this.report); ms += stepMs) {
      assert.ok(ms < 240_000, this.#failure(`never happened: ${what}`));
      await this.#look(stepMs);
    }
  }

  async play({ scene, ms, moves }): Promise<void> {
    if (this.report === undefined) await this.#look(0);
    await this.#pressOne("scene", scene);
    await this.wait(ms);
    for (const { kind, pick, ms } of moves) {
      await this.#pressOne(kind, pick);
      await this.wait(ms);
    }
    await this.#checkForecasts();
  }

  async #pressOne(kind: Kind, pick: number): Promise<void> {
    const buttons = buttonsOf(this.report).filter((button) => button.kind === kind);
    if (buttons.length > 0) await this.press(buttons[pick % buttons.length].name);
  }

  /** Left alone, the cluster does what the page has said that it can or cannot do. */
  async #checkForecasts(): Promise<void> {
    const progress = () => [
      this.world.newest?.vid,
      Math.max(...Object.values(this.world.statuses).map((one) => one?.commit ?? 0)),
    ];
    if (this.report.outlook.label === "Stopped") {
      // A vote that arrived before the last fault can still count.
      await this.wait(1000);
      const before = progress();
      await this.wait(4000);
      assert.equal(progress(), before, this.#failure("a stopped cluster went on"));
    } else {
      await this.until("the cluster can commit", () => this.world.canCommit);
      const isWanted = this.world.clients.some(({ wantsLock, isPaused }) => wantsLock && !isPaused);
      const { length } = this.world.writes;
      if (this.report.outlook.label === "Serving" && isWanted)
        await this.until("a client writes", () => this.world.writes.length > length);
    }
    await this.until("the scene stops waiting", ({ guide }) => !guide.text.startsWith("Waiting"));
  }

  async #look(ms: number): Promise<void> {
    const { report, truth } = await this.#surface.look(ms);
    this.report = report;
    this.world = new World(truth);
    const found = falsehoods(report, this.world);
    if (found.length > 0) assert.unreachable(this.#failure(`false: ${found.join("; ")}`));
  }

  #failure(what: string): string {
    return `${what}\nafter ${this.#history.join(", ")}\n${this.report.outlook.text}\n${this.report.guide.text}`;
  }
}
