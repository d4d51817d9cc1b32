/**
 * The code of a node. `startReplica` and `startCluster` load it on demand, so that importing the package does not.
 * @module
 */

export { launch } from "../../kernel/replica/launch.ts";
export { startDriver } from "../../kernel/replica/start.ts";
export { refuseLostSecret } from "./lost-secret.ts";
export { loadPlatform } from "./platform.ts";
export { hostOf, resolveSetup } from "./replica-setup.ts";
export { checkRuntimeForNode } from "./runtime.ts";
