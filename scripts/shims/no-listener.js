// Takes the place of the WebSocket listener in browsers and edge runtimes, so that their bundles hold no server code.
import { ViewstampError } from "../../src/kernel/protocol/errors.ts";

export async function listen() {
  throw new ViewstampError(
    "InvalidOptions",
    "cannot listen for connections: this code was bundled for a browser or an edge runtime. Run nodes on Node, Bun or Deno",
  );
}
