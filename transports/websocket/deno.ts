/**
 * Takes the place of `isomorphic-ws` when Deno runs the sources: see `imports` in deno.json. While it loads, `ws` reads
 * two variables, which would end any program that lacks `--allow-env`. The build removes those reads from its copy.
 * @module
 */
import { restoreEnvironment } from "./deno-environment.ts";
// Without this, Deno would give the next package any `ws` that the project already has, such as version 7.
import "ws";

// In a bundle for a browser, this package gives the platform's WebSocket. Its bare name would lead back to this file.
export { default } from "npm:isomorphic-ws@^5.0.0";

restoreEnvironment();
