// A user's machine with a plain state in the fixtures, from 0.14.0 on, in a directory and a backup of its own.
import { deepStrictEqual } from "node:assert";
import { execFile } from "node:child_process";
import { cpSync, mkdtempSync, readdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import * as assert from "uvu/assert";
import * as v from "valibot";
import type { Release } from "./release.ts";

/** Takes the API of a release, or the current one. */
export const clubOf = ({ defineMachine, command, query, MachineError }) =>
  defineMachine({
    name: "club",
    version: 1,
    init: () => ({ byName: new Map(), inOrder: [], active: new Set(), roles: {} }),
    commands: {
      join: command(v.any(), (state, { member, fails }) => {
        state.byName.set(member.name, member);
        state.inOrder.push(member);
        state.active.add(member);
        state.roles.newest = member;
        if (fails) throw new MachineError("ON_PURPOSE");
      }),
      visit: command(v.string(), ({ byName }, name) => {
        const { seen, photo, rooms, tags } = byName.get(name);
        seen.setTime(seen.getTime() + 1);
        photo[0]++;
        rooms.get(1n).push("hall");
        tags.delete("new");
      }),
    },
    queries: {
      members: query(v.undefined(), ({ inOrder }) => inOrder),
      areAliases: query(
        v.undefined(),
        ({ byName, inOrder, active, roles }) =>
          inOrder.every((one) => byName.get(one.name) === one && active.has(one)) && roles.newest === inOrder.at(-1),
      ),
    },
  });

const NAMES = Array.from({ length: 40 }, (_, n) => `grüße ${n}`);
const VISITORS = [NAMES[0], NAMES.at(-1)];

const memberOf = (name: string, visits = 0) => ({
  name,
  seen: new Date(5 + visits),
  photo: new Uint8Array(500).fill(visits, 0, 1),
  rooms: new Map([[1n, Array(visits).fill("hall")]]),
  tags: new Set(visits > 0 ? ["🔒"] : ["new", "🔒"]),
});

/** Leaves the node running. Its last commands change objects of the snapshot through one of their aliases. */
export async function writePlain(release: Release, url: string, copy: string, backup: string): Promise<void> {
  const data = mkdtempSync(join(tmpdir(), "viewstamp-fixture-"));
  process.on("exit", () => rmSync(data, { recursive: true }));
  const machine = clubOf(release);
  const [storage, transport] = [release.fileStorage(data), release.webSocket()];
  await release.startReplica({ id: "a", cluster: { a: url }, machines: [machine], storage, transport });
  const club = await release.connect({ cluster: [url], machine, transport });
  for (const name of NAMES.slice(0, -1)) await club.join({ member: memberOf(name) });
  while (!readdirSync(data).some((name) => /^snapshot-\d+$/.test(name))) await club.areAliases();
  await club.join({ member: memberOf(NAMES.at(-1)!) });
  await club.join({ member: memberOf("undone"), fails: true }).catch(() => {});
  for (const name of VISITORS) await club.visit(name);
  // The node saves a snapshot when commands pause, so the directory is copied while its log still holds them.
  cpSync(data, copy, { recursive: true });
  await checkPlain(club);
  await promisify(execFile)(process.execPath, [release.cli, "snapshot", "save", backup, "--cluster", url]);
}

export async function checkPlain(club): Promise<void> {
  const members = await club.members();
  deepStrictEqual(
    members,
    NAMES.map((name) => memberOf(name, Number(VISITORS.includes(name)))),
  );
  assert.is(await club.areAliases(), true);
}
