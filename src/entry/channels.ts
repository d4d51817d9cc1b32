/**
 * Publish/subscribe between the processes of a service: `createChannels(app.kv)`.
 * @module
 */
export { createChannels } from "../channels/channels.ts";
export type * from "../channels/types.ts";
