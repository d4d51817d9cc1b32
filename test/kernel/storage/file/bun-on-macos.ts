// Runs on Bun, poses as macOS, and prints what a sync of a file and of its directory asks of the system's library.
// The calls go through the real `bun:ffi` to this machine's C library, as `F_GETFD`, or unchanged to make them fail.
import { fstatSync } from "node:fs";

const [directory, outcome] = process.argv.slice(2);
const ffi = process.getBuiltinModule("bun:ffi");
const facts = [];
const dlopen = (library, symbols) => {
  facts.push(library);
  const real = ffi.dlopen("libc.so.6", symbols).symbols;
  const fcntl = (descriptor, command) => {
    facts.push(`${command} on a ${fstatSync(descriptor).isFile() ? "file" : "directory"}`);
    return real.fcntl(descriptor, outcome === "fails" ? command : 1);
  };
  return { symbols: { fcntl } };
};
Object.defineProperty(process, "platform", { value: "darwin" });
const builtin = process.getBuiltinModule;
process.getBuiltinModule = (name) => (name === "bun:ffi" ? { dlopen } : builtin(name));
process.emitWarning = (text) => facts.push(text);

const { fileDisk } = await import("../../../../src/kernel/storage/file/disk.ts");
const { callAsync } = await import("../../../../src/kernel/storage/steps.ts");
const disk = fileDisk(directory);
const file = await callAsync((done) => disk.create("log", done));
await callAsync((done) => file.append(new Uint8Array(1), done));
await callAsync((done) => file.sync(done));
facts.push("synced");
await callAsync((done) => disk.syncDirectory(done));
console.log(JSON.stringify(facts));
