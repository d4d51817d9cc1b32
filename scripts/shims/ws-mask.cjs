// Takes the place of `bufferutil` in the bundled `ws`. Without that native add-on, `ws` masks one byte at a time.

/** Below this, creating a view costs more than it saves. */
const MIN_WORDWISE_BYTES = 128;

const keyBytes = new Uint8Array(4);
const keyWord = new Int32Array(keyBytes.buffer);

/** Applies the four-byte key to `bytes` from `start` to `end`, in place. */
function apply(bytes, key, start, end) {
  let at = start;
  if (end - start >= MIN_WORDWISE_BYTES) {
    for (; (bytes.byteOffset + at) % 4 !== 0; at++) bytes[at] ^= key[(at - start) & 3];
    for (let index = 0; index < 4; index++) keyBytes[index] = key[(at - start + index) & 3];
    const words = new Int32Array(bytes.buffer, bytes.byteOffset + at, (end - at) >>> 2);
    const word = keyWord[0];
    for (let index = 0; index < words.length; index++) words[index] ^= word;
    at += 4 * words.length;
  }
  for (; at < end; at++) bytes[at] ^= key[(at - start) & 3];
}

exports.mask = (source, key, output, offset, length) => {
  output.set(length === source.length ? source : source.subarray(0, length), offset);
  apply(output, key, offset, offset + length);
};

exports.unmask = (bytes, key) => apply(bytes, key, 0, bytes.length);
