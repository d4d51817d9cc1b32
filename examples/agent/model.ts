/**
 * Stand-ins for a language model and its tools. Like a real model, this one is slow and words its text differently each
 * time.
 * @module
 */
import { setTimeout as sleep } from "node:timers/promises";

export const SOURCES: readonly string[] = ["handbook", "archive"];

const SENTENCES = [
  "These words are stored in the cluster before you see them.",
  "Reload the page, and I go on from where I am.",
  "If the copy that writes this dies, another one runs this turn again.",
  "A turn that runs again takes back its words, and costs no second credit.",
  "What you read at the end is exactly the result of the job.",
];

/** A page of some hundred kB, as a real tool returns. */
export async function search(source: string): Promise<string> {
  await sleep(200);
  return `A line of the ${source}.\n`.repeat(10_000);
}

export async function* llm(
  pages: readonly unknown[],
  transcript: readonly string[],
  signal: AbortSignal,
): AsyncGenerator<string> {
  const isFirst = transcript.length === 1;
  const copy = process.env["VIEWSTAMP_ID"] ?? "a";
  console.log(`writing the ${isFirst ? "draft" : "summary"}`);
  const left = [...SENTENCES];
  const sentences = [
    `Copy ${copy} writes the ${isFirst ? `draft, from ${pages.join("").length} characters of sources` : "summary"}.`,
    ...SENTENCES.flatMap(() => left.splice(Math.random() * left.length, 1)),
    isFirst ? "CALL send_mail" : "That is all.",
  ];
  for (const word of sentences.join(" ").split(/(?= )/)) {
    await sleep(30 + 80 * Math.random(), undefined, { signal });
    yield word;
  }
}

/** A step that is cut short runs again, so a real mail service must drop a second mail with the same key. */
export async function* sendMail(idempotencyKey: string): AsyncGenerator<string> {
  await sleep(200);
  console.log(`sending the mail ${idempotencyKey}`);
  yield "The mail is sent.";
}
