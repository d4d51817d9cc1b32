/**
 * Leads a visitor through one scene.
 * @module
 */
import type { Cluster } from "../cluster/cluster.ts";
import type { GuideCard } from "../protocol.ts";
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
    if (step === undefined || !this.card().isReady) return;
    this.#start ??= { view: this.#cluster.views.newest!, token: this.#cluster.highestToken };
    this.#played++;
    for (const action of step.actions(this.#start)) this.#cluster.perform(action);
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
      openVid: showsBallots && this.#start ? this.#start.view.vid + 1 : undefined,
    };
  }
}
