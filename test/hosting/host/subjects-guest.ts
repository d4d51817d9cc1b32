// The second process of subjects.release.ts.
import { open } from "../../../mod.ts";
import desk, { seenBy } from "./subjects-machine.ts";

await using app = await open({ data: process.argv[2], machines: [desk], shared: true });
console.log(JSON.stringify({ event: "seen", seen: await seenBy(app, "guest") }));
