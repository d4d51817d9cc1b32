/**
 * Publish/subscribe between the processes of a service.
 * ```ts
 * import { open } from "viewstamp";
 * import { createChannels } from "viewstamp/channels";
 * const channels = createChannels((await open({ data: "./data" })).kv);
 * await channels.publish("orders", { id: 7 });
 * ```
 * @module
 */
export { createChannels } from "../services/channels/channels.ts";
export type * from "../services/channels/types.ts";
