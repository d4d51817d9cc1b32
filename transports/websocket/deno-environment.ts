/**
 * Hides the environment from the module that is evaluated next, which is `ws`.
 * @module
 */

// `deno bundle` also puts this file into bundles for browsers and Workers, which cannot import `node:process`.
const holder: { env?: object | undefined } = "Deno" in globalThis ? process : {};
const { env } = holder;
holder.env = { WS_NO_BUFFER_UTIL: "1", WS_NO_UTF_8_VALIDATE: "1" };

export function restoreEnvironment(): void {
  holder.env = env;
}
