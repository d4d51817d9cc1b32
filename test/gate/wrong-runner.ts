// `bun test` and `deno test` load this. They cannot count uvu's tests, so they would pass whatever is broken.
const command = "bun" in process.versions ? "bun run test" : "deno task test";
console.error(`These tests have their own runner. Run them with: ${command}`);
process.exit(1);
