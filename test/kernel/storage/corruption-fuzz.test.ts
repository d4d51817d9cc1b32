// A sample of the corruption fuzzer; `node test/kernel/storage/corruption-run.ts` runs all of it.
import { suite } from "uvu";
import * as assert from "uvu/assert";
import { sample } from "../../harness/seeds.ts";
import {
  everyByte,
  judge,
  largeSubject,
  misplacedBlocks,
  newTally,
  randomPlaces,
  smallSubject,
  wrongFiles,
} from "./corruption.ts";

const fuzz = suite("a corrupt log is quarantined or whole, never taken for something else");

fuzz("at every byte of a small log", async () => {
  const subject = await smallSubject(1 << 20, 7);
  const tally = newTally();
  await judge(subject, everyByte(subject), tally);
  assert.ok(tally.cases > 1000 && tally.setAside > tally.cases * 0.9, JSON.stringify(tally));
  assert.is(tally.whole, subject.files.get("mark-00000001")!.length, "its mark alone is of no meaning");
});

fuzz("at random places, with zeros, with bytes from elsewhere, and cut short", async () => {
  for (const subject of [await smallSubject(500), await smallSubject(1 << 20)]) {
    const tally = newTally();
    await judge(subject, randomPlaces(subject, sample(200, 800), 7), tally);
    assert.ok(tally.setAside > sample(125, 500), JSON.stringify(tally));
  }
  const large = await largeSubject();
  assert.ok(large.files.size >= 8, [...large.files.keys()].join());
  const tally = newTally();
  await judge(large, randomPlaces(large, sample(15, 60), 1), tally);
  assert.ok(tally.setAside > sample(10, 40), JSON.stringify(tally));
});

fuzz("with blocks and files in the place of others, missing, or older than the rest", async () => {
  for (const subject of [await smallSubject(500), await smallSubject(400, 15)]) {
    const tally = newTally();
    await judge(subject, misplacedBlocks(subject, 1), tally);
    await judge(subject, wrongFiles(subject), tally);
    assert.ok(tally.setAside > tally.cases / 2, JSON.stringify(tally));
  }
});

fuzz.run();
