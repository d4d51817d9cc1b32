// The backups of every release export whole.
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { exported } from "../cli/exported.ts";
import { cleanUp, fileWith } from "../cli/support.ts";
import { loadArchive } from "./archive.ts";
import { checkTables } from "./fixture-tables.ts";
import { isAtLeast, RELEASE_NAMES, RELEASES } from "./release.ts";

for (const release of RELEASE_NAMES)
  test(`${release}: the keys and tables are exported, and the rest is named`, async () => {
    const { fixture, expected } = RELEASES[release];
    const state = await exported(join(fixture, "state.backup"));
    assert.equal(
      state.keys().map(({ value, ...rest }) => ({ ...rest, value: typeof value === "string" ? value : [...value] })),
      JSON.parse(readFileSync(expected, "utf8")).entries,
    );
    assert.ok(state.notExported.includes("the locks"));

    if (isAtLeast(release, "0.6.0")) {
      const { rowsOf, notExported } = await exported(join(fixture, "tables.backup"));
      assert.ok(notExported.includes("the field ledger.writes, which is no table"));
      await checkTables({ rows: (table) => rowsOf("ledger", table), writes: () => 8 });
    }
    if (isAtLeast(release, "0.14.0")) {
      const { tables, notExported } = await exported(join(fixture, "plain.backup"));
      assert.equal(tables, []);
      assert.match(notExported.join(), /the state of \w+, which has no tables/);
    }
    if (existsSync(join(fixture, "agents.br"))) {
      const backup = fileWith("agents.backup", loadArchive(join(fixture, "agents.br"))["agents.backup"]);
      const { tables, notExported } = await exported(backup);
      assert.ok(tables.some(({ machine, rows }) => machine === "tableKinds" && rows > 0));
      assert.ok(notExported.includes("the jobs and schedules"));
    }
    if (existsSync(join(fixture, "market.br"))) {
      const { files, expected } = loadArchive(join(fixture, "market.br"));
      const { rowsOf, notExported } = await exported(fileWith("market.backup", files["market.backup"]));
      assert.equal(rowsOf("market", "draws").slice(0, expected.draws.length), expected.draws);
      assert.equal(
        rowsOf("market", "lots")
          .map(([id, { owner }]) => `${owner} ${id}`)
          .sort(),
        expected.lots.toSorted(),
      );
      assert.ok(notExported.includes("the index market.lots.byOwner"));
    }
  });

test.after(cleanUp);
test.run();
