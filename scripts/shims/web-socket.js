// Takes the place of `ws` in browsers and edge runtimes.
export default globalThis.WebSocket;
