/**
 * Builds the message that tells an operator about an *upgrade hold*. During a hold, upgraded nodes delay the switch to
 * new machine versions, so that a rollback stays possible. The node's log, `viewstamp status` and the dashboard all
 * show the message.
 * @module
 */
import type { NodeStatus } from "./client-messages.ts";
import { versionsText, withoutSystem } from "./machine-versions.ts";

/** Returns one message for each switch time. A machine switches when the last member's hold on it ends. */
export function holdTexts(holds: readonly NonNullable<NodeStatus["hold"]>[]): string[] {
  const all = holds.flatMap(({ machines }) => machines).sort((a, b) => (a.until ?? NEVER) - (b.until ?? NEVER));
  const latest = [...new Map(all.map((one) => [one.name, one])).values()];
  const release = holds.every((one) => one.rollbackRelease !== undefined) && holds[0]?.rollbackRelease;
  const back = release ? `, also to viewstamp ${release} or later` : " to the build that ran before";
  return [...new Set(latest.map(({ until }) => until))].map((until) => {
    const machines = withoutSystem(latest.filter((one) => one.until === until));
    const what = machines.length > 0 ? versionsText(machines) : "this release's features";
    const when = until === undefined ? "for as long as upgradeAfterMs is Infinity" : `until ${dateText(until)}`;
    const breaks = release
      ? ". The switch changes what some calls do, so follow the changelog's upgrade steps before it"
      : "";
    return `the switch to ${what} waits ${when}; meanwhile you can roll back${back}${breaks}. To switch now, set upgradeAfterMs (--upgrade-after) to 0`;
  });
}

const NEVER = Number.MAX_VALUE;
/** The latest time that `Date` supports. `upgradeAfterMs` can reach beyond it. */
const LAST_DATE = 8.64e15;

function dateText(time: number): string {
  return new Date(Math.min(time, LAST_DATE)).toISOString().replace(/\.\d+/, "");
}
