/**
 * A new server learns of the others from their answers to its greeting. Until then, Socket.IO would take it for the only
 * one, and acknowledge a server-side emit without sending it. So such an emit waits here, and later ones behind it.
 * @module
 */
import { ViewstampError } from "../../protocol/errors.ts";
import { pause } from "./pause.ts";

/** How long the others get to answer, once the greeting is stored. */
const ANSWER_MS = 500;
/** As long as Socket.IO waits for acknowledgements. */
const MAX_WAIT_MS = 5000;

export class Greeting {
  readonly #greet: () => Promise<void>;
  readonly #send: (packet: unknown[]) => void;
  #state: "unanswered" | "answered" | "closed" = "unanswered";
  /** Resolves to the error if the greeting fails. The next emit then greets again. */
  #attempt: Promise<unknown> | undefined;
  readonly #waiting: unknown[][] = [];
  #endWaits: (value?: unknown) => void = () => {};
  readonly #closed: Promise<unknown> = new Promise((resolve) => (this.#endWaits = resolve));

  /** `greet` resolves once the greeting is stored. */
  constructor(greet: () => Promise<void>, send: (packet: unknown[]) => void) {
    this.#greet = greet;
    this.#send = send;
  }

  begin(): Promise<unknown> {
    return (this.#attempt ??= this.#greet().then(
      async () => {
        await pause(ANSWER_MS, this.#closed);
        if (this.#state === "unanswered") this.#state = "answered";
      },
      (error) => {
        this.#attempt = undefined;
        return error;
      },
    ));
  }

  emit(packet: unknown[]): void {
    if (this.#waiting.length > 0) return void this.#waiting.push(packet);
    if (this.#state === "answered" || typeof packet.at(-1) !== "function") return this.#send(packet);
    this.#waiting.push(packet);
    if (this.#state === "closed") return this.close();
    void pause(MAX_WAIT_MS, this.begin(), this.#closed).then((error) =>
      this.#flush(error ?? unsent("Timeout", "the cluster does not answer; try again")),
    );
  }

  close(): void {
    if (this.#state === "unanswered") this.#state = "closed";
    this.#endWaits();
    this.#flush(unsent("Closed", "the adapter has closed; await the call before io.close()"));
  }

  /** Without an answered greeting, an emit still goes to the servers that are known. It fails if there are none. */
  #flush(failure: unknown): void {
    for (const packet of this.#waiting.splice(0)) {
      const ack = packet.at(-1);
      if (typeof ack === "function" && this.#state !== "answered")
        packet[packet.length - 1] = (error: unknown, responses: unknown[]) =>
          ack(error ?? (responses.length === 0 ? failure : null), responses);
      this.#send(packet);
    }
  }
}

function unsent(code: "Timeout" | "Closed", reason: string): ViewstampError {
  return new ViewstampError(code, `serverSideEmit has not found the other servers yet, and ${reason}`);
}
