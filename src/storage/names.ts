/**
 * The files of a data directory, by name. Numbers only go up, so that what is newer is known from the name.
 * @module
 */

export const NOTE_NAME = "set-aside";
export const RESULT_NAME = "served-result";
const TEMPORARY = ".tmp";
const NUMBERED = /^(log|snapshot|mark)-(\d{8,15})$/;
const ASIDE = /^aside-(\d+)-(log|snapshot|mark)-\d{8,15}$/;

/** Files that are known by a number. */
type Numbered = "log" | "snapshot" | "mark";

/** What is in the directory. */
export interface Inventory {
  /** The newest without a gap, ascending, as are the snapshots. */
  readonly segments: readonly number[];
  /**
   * Those before a gap. Needless segments are removed oldest first, but a crash may undo some removals; whether the
   * segments after the gap are enough, they say themselves.
   */
  readonly strays: readonly number[];
  readonly snapshots: readonly number[];
  /** One, named after the segment that was the newest when it was made. */
  readonly marks: readonly number[];
  /** Files that were being made when a crash came. What others call temporary is theirs. */
  readonly temporary: readonly string[];
  readonly hasNote: boolean;
  /** The highest number under which data was set aside here; 0 if none ever was. */
  readonly lastAside: number;
  readonly bytesOf: ReadonlyMap<string, number>;
}

export function segmentName(number: number): string {
  return `log-${String(number).padStart(8, "0")}`;
}

export function snapshotName(number: number): string {
  return `snapshot-${String(number).padStart(8, "0")}`;
}

export function markName(number: number): string {
  return `mark-${String(number).padStart(8, "0")}`;
}

export function temporaryName(name: string): string {
  return `${name}${TEMPORARY}`;
}

export function asideName(name: string, from: number): string {
  return `aside-${from}-${name}`;
}

/** What a file was before it was set aside; `undefined` if it was not. */
export function kindOfAside(name: string): Numbered | undefined {
  return ASIDE.exec(name)?.[2] as Numbered | undefined;
}

/** `isUntouched` of a directory with files of these names. */
export function areUntouched(names: readonly string[]): boolean {
  return isUntouched(takeInventory(names.map((name) => ({ name, bytes: 0 }))));
}

/** Nothing of a replica is in the directory, and nothing ever was as far as it tells. */
export function isUntouched({ segments, strays, snapshots, marks, hasNote, lastAside }: Inventory): boolean {
  return segments.length + strays.length + snapshots.length + marks.length + lastAside === 0 && !hasNote;
}

/** Where `recover --force` keeps the data of a directory. */
export function keptBeforeRecovery(directory: string): string {
  return `${directory}.before-recovery`;
}

/** Where the new data of a directory is made that takes the place of old data, with random digits behind it. */
export function newBeside(directory: string): string {
  return `${directory}.new-`;
}

/** The same where there is no old data. */
export function firstBeside(directory: string): string {
  return `${directory}.first-`;
}

/** Under which number a file was set aside; `undefined` if it was not. */
export function numberOfAside(name: string): number | undefined {
  const number = ASIDE.exec(name)?.[1];
  return number === undefined ? undefined : Number(number);
}

/** Above all that are there, also of what was set aside: nothing that is kept is written over. */
export function numberAbove({ segments, snapshots, marks, lastAside }: Inventory): number {
  return Math.max(segments.at(-1) ?? 0, snapshots.at(-1) ?? 0, marks.at(-1) ?? 0, lastAside) + 1;
}

const NAMES: Readonly<Record<Numbered, (number: number) => string>> = {
  log: segmentName,
  snapshot: snapshotName,
  mark: markName,
};

/** The number of a file of this kind. A name that only looks like one, as with one more zero, is no file of this library. */
function numberOf(name: string, kind: Numbered): number | undefined {
  const [, found, digits] = NUMBERED.exec(name) ?? [];
  const isOwn = found === kind && name === NAMES[kind](Number(digits));
  return isOwn ? Number(digits) : undefined;
}

function isTemporary(name: string): boolean {
  const made = name.endsWith(TEMPORARY) ? name.slice(0, -TEMPORARY.length) : "";
  if (made === NOTE_NAME || made === RESULT_NAME) return true;
  return numberOf(made, "log") !== undefined || numberOf(made, "mark") !== undefined;
}

export function takeInventory(files: readonly { readonly name: string; readonly bytes: number }[]): Inventory {
  const names = files.map(({ name }) => name);
  const numbers = (kind: Numbered): number[] =>
    names.flatMap((name) => numberOf(name, kind) ?? []).sort((a, b) => a - b);
  const segments = numbers("log");
  const begin = segments.findLastIndex((number, index) => index > 0 && segments[index - 1] !== number - 1);
  return {
    segments: segments.slice(Math.max(0, begin)),
    strays: segments.slice(0, Math.max(0, begin)),
    snapshots: numbers("snapshot"),
    marks: numbers("mark"),
    temporary: names.filter(isTemporary),
    hasNote: names.includes(NOTE_NAME),
    lastAside: Math.max(0, ...names.map((name) => numberOfAside(name) ?? 0)),
    bytesOf: new Map(files.map(({ name, bytes }) => [name, bytes])),
  };
}
