// The Node that Wine can run lacks these. They cover only the arguments that viewstamp passes.
function supply(owner, methods) {
  for (const [name, value] of Object.entries(methods))
    if (!(name in owner)) Object.defineProperty(owner, name, { value, writable: true, configurable: true });
}

for (const { prototype } of [Map, WeakMap])
  supply(prototype, {
    getOrInsert(key, value) {
      if (!this.has(key)) this.set(key, value);
      return this.get(key);
    },
    getOrInsertComputed(key, compute) {
      if (!this.has(key)) this.set(key, compute(key));
      return this.get(key);
    },
  });
supply(Uint8Array.prototype, {
  toHex() {
    return Buffer.from(this).toString("hex");
  },
  // Buffer's base64url has no padding.
  toBase64({ alphabet = "base64" } = {}) {
    return Buffer.from(this).toString(alphabet);
  },
});
supply(Uint8Array, {
  fromHex: (text) => new Uint8Array(Buffer.from(text, "hex")),
  fromBase64: (text) => new Uint8Array(Buffer.from(text, "base64")),
});
