/**
 * Publish/subscribe between the processes of a service.
 *
 * @example
 * ```ts
 * import { open } from "viewstamp";
 * import { createChannels } from "viewstamp/channels";
 *
 * const app = await open({ data: "./data" });
 * const channels = createChannels(app.kv);
 * await channels.subscribe("orders", (order) => console.log(order));
 * await channels.publish("orders", { id: 7 });
 * ```
 * @module
 */
export { createChannels } from "../channels/channels.ts";
export type * from "../channels/types.ts";
