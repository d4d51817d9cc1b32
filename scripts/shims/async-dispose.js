// Some browsers lack the symbol. esbuild, Babel and SWC compile `await using` to this fallback.
const { asyncDispose = Symbol.for("Symbol.asyncDispose") } = Symbol;

export { asyncDispose as "Symbol.asyncDispose" };
