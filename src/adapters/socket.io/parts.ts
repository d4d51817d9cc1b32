/**
 * Socket.IO's messages as parts that fit a channel. Servers of different releases share this format.
 * @module
 */
import { Buffer } from "node:buffer";

export type Part = readonly [uid: string, id: string, index: number, count: number, text: string];

/** Escaping can double a text. */
const PART_LENGTH = 32_000;
/** After this long without its next part, a message is given up. Its sender has died, or could not publish the rest. */
const MAX_PAUSE_MS = 60_000;

/** JSON honours `toJSON`, as Socket.IO's own parser does. Bytes are marked with the uid, which no client knows. */
export function partsOf(message: { readonly uid: string }): Part[] {
  const text = JSON.stringify(message, function (this: Record<string, unknown>, key, value) {
    // For a Buffer, `value` is already the result of its `toJSON`.
    const raw = ArrayBuffer.isView(this[key]) ? this[key] : value;
    const view = raw instanceof ArrayBuffer ? new Uint8Array(raw) : raw;
    if (!ArrayBuffer.isView(view)) return value;
    return { [message.uid]: Buffer.from(view.buffer, view.byteOffset, view.byteLength).toString("base64") };
  });
  const id = text.length > PART_LENGTH ? crypto.randomUUID() : "";
  const length = Math.ceil(text.length / PART_LENGTH);
  const textAt = (index: number): string => text.slice(index * PART_LENGTH, (index + 1) * PART_LENGTH);
  return Array.from({ length }, (_, index) => [message.uid, id, index, length, textAt(index)]);
}

/** The data as the other servers would get it now. */
export function copyOf(data: unknown[]): unknown[] {
  const message = { uid: crypto.randomUUID(), data };
  const texts = partsOf(message).map((part) => part[4]);
  return (parse(message.uid, texts) as typeof message).data;
}

/** Returns a listener that puts together the messages of other servers. */
export function assembler(ownUid: string, onMessage: (of: never) => void, onGap: () => void): (part: Part) => void {
  const unfinished = new Map<string, { readonly texts: string[]; readonly heardAt: number }>();
  return ([uid, id, index, count, text]) => {
    for (const [old, { heardAt }] of unfinished)
      if (Date.now() - heardAt > MAX_PAUSE_MS && unfinished.delete(old)) onGap();
    const texts = unfinished.get(id)?.texts ?? [];
    if (uid === ownUid || index !== texts.length) return;
    if (texts.push(text) < count) return void unfinished.set(id, { texts, heardAt: Date.now() });
    unfinished.delete(id);
    onMessage(parse(uid, texts) as never);
  };
}

function parse(uid: string, texts: readonly string[]): unknown {
  return JSON.parse(texts.join(""), (_, one) => (one?.[uid] === undefined ? one : Buffer.from(one[uid], "base64")));
}
