// A process that uses the lock "door" until its client caches it, and then holds it.
import { connectLocks } from "../../src/entry/locks.ts";
import { PATIENT_CLIENT } from "../harness/patient.ts";

const locks = await connectLocks({ cluster: process.argv[2]!, ...PATIENT_CLIENT });
const isCached = async () => (await locks.query({ showsKept: true })).held[0]?.isKept;
for (let lock = await locks.acquire("door"); !(await isCached()); lock = await locks.acquire("door"))
  await lock.release();
console.log('{"event":"held"}');
