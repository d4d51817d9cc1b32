// The types that `allow` gives a handler, and those that its function gets.
import * as v from "valibot";
import { command, defineMachine, open, query, Table } from "viewstamp";
import { compiles, type Same, yes } from "./support.ts";

type Buffer = Uint8Array<ArrayBuffer> & { readUInt8(offset: number): number };
type State = { members: Table<string, true> };
const isMember = ({ members }: State, _input: unknown, ctx: { subject: string }): boolean => members.has(ctx.subject);

const club = defineMachine({
  name: "club",
  version: 1,
  init: (): State => ({ members: new Table() }),
  commands: {
    join: command(v.undefined(), ({ members }, _input, ctx) => void members.set(ctx.subject, true), { allow: "user" }),
    leave: command(v.undefined(), ({ members }, _input, ctx) => members.delete(ctx.subject), { allow: isMember }),
    invite: command(v.object({ name: v.string() }), (_state, { name }, ctx) => [ctx.subject, name], {
      names: ({ name }) => [name],
      grows: false,
      allow(state, input, ctx) {
        yes<Same<typeof state, State>>();
        yes<Same<typeof input, { name: string }>>();
        return state.members.has(ctx.subject) && input.name !== ctx.subject;
      },
    }),
    reset: command(v.string(), (_state, _name, ctx) => ctx.subject, { allow: "server", names: (name) => [name] }),
    upload: command(
      v.custom<Buffer>(() => true),
      (_state, bytes, ctx) => [ctx.subject.length, bytes.length],
      { allow: "user" },
    ),
  },
  queries: {
    me: query(v.undefined(), (_state, _input, ctx) => ctx.subject, { allow: "user" }),
    has: query(v.string(), (_state, _name, ctx) => ctx.subject, { allow: ({ members }, name) => members.has(name) }),
    whoever: query(v.undefined(), (_state, _input, ctx) => ctx.subject, { allow: "anyone" }),
  },
});

compiles("only a call for users has a subject for certain", async () => {
  const client = (await open({ machines: [club] })).machines.club;
  const results = [await client.me(), await client.has("ada"), await client.invite({ name: "bob" })] as const;
  yes<Same<typeof results, readonly [string, string, string[]]>>();
  const others = [await client.whoever(undefined, { subject: null }), await client.reset("ada")] as const;
  yes<Same<typeof others, readonly [string | undefined, string | undefined]>>();
  // @ts-expect-error: a missing user is `null`
  await client.me(undefined, { subject: undefined });
});

compiles("a rule is one of the three words, or a synchronous function", () => {
  // @ts-expect-error: no such rule
  command(v.string(), () => 0, { allow: "admin" });
  // @ts-expect-error: a promise is not `true`
  command(v.string(), () => 0, { allow: async () => true });
});
