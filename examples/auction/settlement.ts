import { DatabaseSync } from "node:sqlite";
import type { App, CallsOf } from "viewstamp";
import { fenceSql } from "viewstamp/locks";
import type { auction } from "./machine.ts";

export function openLedger(file: string): DatabaseSync {
  const db = new DatabaseSync(file, { timeout: 5000 });
  db.exec(`
    CREATE TABLE IF NOT EXISTS sales (
      lot INTEGER, closed INTEGER, title TEXT, seller TEXT, buyer TEXT, price INTEGER, PRIMARY KEY (lot, closed));
    CREATE TABLE IF NOT EXISTS ledger (id INTEGER PRIMARY KEY, fence INTEGER);
    INSERT OR IGNORE INTO ledger (id) VALUES (1)`);
  return db;
}

/** Waits for the lock, and then copies each sale to the ledger until the lock is lost. */
export function settle(locks: App["locks"], market: CallsOf<typeof auction>, db: DatabaseSync): Promise<void> {
  const insert = db.prepare("INSERT OR REPLACE INTO sales VALUES (?, ?, ?, ?, ?, ?)");
  return locks.request("settlement", async (lock) => {
    const fenced = fenceSql(lock, { style: "?" });
    const raiseFence = db.prepare(`UPDATE ledger SET ${fenced.set} WHERE ${fenced.where}`);
    for await (const sold of market.sold.live(undefined, { signal: lock.signal })) {
      db.exec("BEGIN IMMEDIATE");
      try {
        fenced.check(Number(raiseFence.run(...fenced.setValues, ...fenced.whereValues).changes));
        for (const lot of sold) insert.run(lot.id, lot.closesAt, lot.title, lot.seller, lot.leader ?? null, lot.price);
        db.exec("COMMIT");
      } finally {
        if (db.isTransaction) db.exec("ROLLBACK");
      }
      await Promise.all(sold.map(({ id }) => market.settle(id)));
    }
  });
}
