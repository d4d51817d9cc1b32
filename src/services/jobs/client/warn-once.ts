/**
 * Warnings of the jobs client, each of which a process prints once.
 * @module
 */
import { printable } from "../../../kernel/util/printable.ts";

/** Bounds both the memory and the output of a program that makes up a schedule for each customer. */
const MAX_WARNINGS = 100;
const warned: Set<string> = new Set();

export function warnOnce(subject: string, text: () => string): void {
  if (warned.has(subject) || warned.size >= MAX_WARNINGS) return;
  warned.add(subject);
  console.warn(`viewstamp: ${printable(text())}`);
}
