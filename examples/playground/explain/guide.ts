/**
 * Leads a visitor through one scene.
 * @module
 */
import type { Cluster } from "../cluster/cluster.ts";
import type { ClusterAction, GuideCard } from "../protocol.ts";
import { SCENES, type Scene, type Start } from "./scenes.ts";

const scenes = SCENES.map(({ title }) => title);

export const NO_SCENE: GuideCard = {
  scenes,
  scene: undefined,
  text: "Choose a scene, which starts a new cluster, or break things yourself with the buttons below.",
  button: `Begin “${scenes[0]}”`,
  isReady: true,
  openVid: undefined,
};

export class Guide {
  /** The scene that the button begins after this one's last step. */
  readonly sequel: Scene;
  readonly #scene: Scene;
  readonly #cluster: Cluster;
  #played = 0;
  /** The last number of played steps after which the visitor has seen the goal reached. */
  #reached = -1;
  #start: Start | undefined;

  constructor(scene: Scene, cluster: Cluster) {
    this.#scene = scene;
    this.#cluster = cluster;
    this.sequel = SCENES[(SCENES.indexOf(scene) + 1) % SCENES.length]!;
  }

  get isFinished(): boolean {
    return this.#played === this.#scene.steps.length && this.card().isReady;
  }

  /** Plays the next step, if the present one has reached its goal. */
  next(): void {
    const step = this.#scene.steps[this.#played];
    if (step === undefined || !this.#noteGoal()) return;
    this.#played++;
    for (const action of step.actions(this.#start!)) this.#cluster.perform(action);
  }

  /** A visitor may also make the next step with the other buttons, in as many presses as that takes. */
  perform(action: ClusterAction): void {
    this.#noteGoal();
    this.#cluster.perform(action);
    const step = this.#scene.steps[this.#played];
    if (this.#reached === this.#played && step?.isMade(this.#cluster, this.#start!)) this.#played++;
  }

  /** Returns whether the present goal holds. */
  #noteGoal(): boolean {
    if (!this.card().isReady) return false;
    this.#reached = this.#played;
    if (this.#played === 0) this.#start = { view: this.#cluster.views.newest!, token: this.#cluster.highestToken };
    return true;
  }

  card(): GuideCard {
    const { title, opening, steps, showsBallots } = this.#scene;
    const goal = steps[this.#played - 1] ?? opening;
    const obstacle = goal.obstacle(this.#cluster, this.#start!);
    const result = !obstacle && goal.result(this.#cluster, this.#start!);
    return {
      scenes,
      scene: title,
      text: obstacle ? `The scene cannot go on, because ${obstacle}.` : result || `Waiting for ${goal.awaited}.`,
      button: steps[this.#played]?.button ?? `Begin “${this.sequel.title}”`,
      isReady: Boolean(result),
      openVid: showsBallots && this.#played > 0 ? this.#start!.view.vid + 1 : undefined,
    };
  }
}
