// Takes the place of the node behind `open` in browsers and edge runtimes.
import { ViewstampError } from "../../src/kernel/protocol/errors.ts";

export async function loadAndOpen() {
  throw new ViewstampError(
    "InvalidOptions",
    'this code was bundled for a browser or an edge runtime, which cannot run a node: import open from "viewstamp/app"',
  );
}
