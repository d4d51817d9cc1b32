// A plain stand-in for the page of examples/streaming-answer.
import { once } from "node:events";
import { get } from "node:http";

export class Reader {
  /** The text of each step. */
  shown: Record<string, string> = {};
  ending: string | undefined;
  lastEventId: string | undefined;
  readonly events = [];

  take(event): void {
    this.events.push(event);
    if (event.type === "reset") this.shown = {};
    if (event.type === "restart") this.shown[event.step] = "";
    if (event.type === "append") this.shown[event.step] += event.text;
    if (event.type === "end") this.ending = event.ending;
  }

  /** Reads one response, until it ends or breaks, or `isEnough` says to leave. */
  async read(url: string, isEnough = () => false): Promise<void> {
    const headers = this.lastEventId === undefined ? {} : { "last-event-id": this.lastEventId };
    const request = get(url, { headers, agent: false }).on("error", () => {});
    try {
      const [response] = await once(request, "response");
      let rest = "";
      for await (const chunk of response.setEncoding("utf8")) {
        const events = (rest + chunk).split("\n\n");
        rest = events.pop();
        for (const event of events) {
          const fields = Object.fromEntries(event.split(/[\r\n]/).map((line) => line.split(/: (.*)/s)));
          this.lastEventId = fields.id ?? this.lastEventId;
          this.take(JSON.parse(fields.data));
          if (isEnough()) return;
        }
      }
    } catch (error) {
      if (!/^E(CONN|PIPE)/.test(error.code)) throw error;
    } finally {
      request.destroy();
    }
  }
}
