/**
 * The code of a node. `startReplica` and `startCluster` load it on demand, so that importing the package does not.
 * @module
 */

export { needsSecret } from "../auth/exposure.ts";
export { startDriver, startNode } from "../replica/start.ts";
export { refuseLostSecret } from "./lost-secret.ts";
export { loadPlatform } from "./platform.ts";
export { resolveSetup } from "./replica-setup.ts";
export { checkRuntimeForNode } from "./runtime.ts";
