// Takes the place of the loader of Node's modules in browsers and edge runtimes. Miniflare refuses a bundle that
// contains the loader's computed `import()`.
export async function builtin(name) {
  throw new Error(`node:${name} is not available: this code was bundled for a browser or an edge runtime`);
}
