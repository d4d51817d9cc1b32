/**
 * A stand-in for a language model. Like a real one, it is slow and words its text differently each time.
 * @module
 */
import { setTimeout as sleep } from "node:timers/promises";

const SENTENCES = [
  "These words are stored in the cluster before you see them.",
  "Reload the page, and the answer goes on from where it is.",
  "Any copy of the service can send you this text, whichever copy writes it.",
  "If the writing copy dies, another one runs the unfinished step again.",
  "A step that runs again takes back its earlier words, so that none appear twice.",
  "A step that has finished keeps its text, and is not paid for again.",
  "What you read at the end is exactly the result of the job.",
];

export async function* generate(opening: string, sentences: number, signal: AbortSignal): AsyncGenerator<string> {
  const left = [...SENTENCES];
  const chosen = Array.from({ length: sentences }, () => left.splice(Math.random() * left.length, 1));
  for (const word of [opening, ...chosen].join(" ").split(/(?= )/)) {
    await sleep(40 + 120 * Math.random(), undefined, { signal });
    yield word;
  }
}
