/**
 * A new server learns of the others from their answers to its greeting. Until then, Socket.IO would take it for the
 * only one, and acknowledge a server-side emit without sending it. So such an emit waits here, and later ones behind
 * it.
 * @module
 */
import { ViewstampError } from "../../protocol/errors.ts";
import { unlessThrown } from "../../util/unless-thrown.ts";
import { copyOf } from "./parts.ts";
import { pause } from "./pause.ts";

/** How long the others get to answer, once the greeting is stored. A timer measures it, as tests fake both clocks. */
const ANSWER_MS = 500;
/** As long as Socket.IO waits for acknowledgements. */
const MAX_WAIT_MS = 5000;

export type Ack = (error: unknown, responses: unknown[]) => void;

export class Greeting {
  readonly #greet: () => Promise<void>;
  readonly #send: (packet: unknown[]) => void;
  /** Resolves to the error if the greeting fails. The next emit then greets again. */
  #attempt: Promise<unknown> | undefined;
  #answerTime: Promise<boolean> | undefined;
  #isAnswered = false;
  #cutAnswerTime: (isCut: true) => void = () => {};
  readonly #cut: Promise<unknown> = new Promise((resolve) => (this.#cutAnswerTime = resolve));
  readonly #waiting: [data: unknown[], ack: Ack | undefined][] = [];

  /** `greet` resolves once the greeting is stored. */
  constructor(greet: () => Promise<void>, send: (packet: unknown[]) => void) {
    this.#greet = greet;
    this.#send = send;
  }

  begin(): Promise<unknown> {
    return (this.#attempt ??= this.#greet().then(
      () => void (this.#answerTime = pause(ANSWER_MS, this.#cut).then((isCut) => (this.#isAnswered = !isCut))),
      (error) => {
        this.#attempt = undefined;
        return error;
      },
    ));
  }

  emit(data: unknown[], ack?: Ack): void {
    const mustWait = this.#waiting.length > 0 || (ack !== undefined && !this.#isAnswered);
    if (!mustWait) return this.#send(ack === undefined ? data : [...data, ack]);
    // The caller may change its objects meanwhile. Data that cannot be encoded is reported when it is sent.
    if (this.#waiting.push([unlessThrown(() => copyOf(data)) ?? data, ack]) === 1) void this.#sendWaiting();
  }

  /** Leaves no timer behind. An emit that is waiting keeps it, or its wait would begin again. */
  close(): void {
    if (this.#waiting.length === 0) this.#cutAnswerTime(true);
  }

  /** Without a stored greeting, an emit still goes to the servers that are known. It fails if there are none. */
  async #sendWaiting(): Promise<void> {
    let failure = (await pause(MAX_WAIT_MS, this.begin())) ?? null;
    if (this.#answerTime !== undefined) {
      if (!(await this.#answerTime)) await pause(ANSWER_MS);
      this.#isAnswered = true;
    } else failure ??= new ViewstampError("Timeout", "serverSideEmit found no servers, as the cluster does not answer");
    for (const [data, ack] of this.#waiting.splice(0)) {
      const checked: Ack = (error, responses) => ack?.(error ?? (responses.length === 0 ? failure : null), responses);
      this.#send(ack === undefined ? data : [...data, checked]);
    }
  }
}
