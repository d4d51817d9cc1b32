/**
 * Validates the views, ballots and lists of machine versions that a node reads from the wire or the disk. Clients need
 * none of these schemas, so they have their own file, which stays out of a client's bundle.
 * @module
 */
import * as v from "valibot";
import type { AcceptedValue, Ballot } from "../ballot.ts";
import type { MachineVersion, SupportedVersions } from "../machine.ts";
import type { NodeId, View } from "../view.ts";
import { count, id, invitation, member, name, positive, type Schema } from "./wire-schemas.ts";

export const ballot: Schema<Ballot> = v.strictObject({ round: count, node: id });

function isAscending(ids: NodeId[]): boolean {
  return ids.every((one, index) => index === 0 || ids[index - 1]! < one);
}

function sortedById<T extends { readonly id: NodeId }>(item: Schema<T>): Schema<T[]> {
  return v.pipe(
    v.array(item),
    v.check((list) => isAscending(list.map((one) => one.id)), "ids are not in order, or one is there twice"),
  );
}

/** A list of machines, sorted by name. */
function sortedByName<T extends { readonly name: string }>(item: Schema<T>): Schema<T[]> {
  return v.pipe(
    v.array(item),
    v.check((list) => isAscending(list.map((one) => one.name)), "machines are not in order, or one is there twice"),
  );
}

const version: Schema<MachineVersion> = v.strictObject({ name, version: positive });
const supported: Schema<SupportedVersions> = v.strictObject({
  name,
  versions: v.pipe(v.array(positive), v.minLength(1)),
});
export const versions: Schema<MachineVersion[]> = sortedByName(version);
export const able: Schema<SupportedVersions[]> = sortedByName(supported);

export const view: Schema<View> = v.pipe(
  v.strictObject({
    vid: positive,
    members: sortedById(member),
    acceptors: sortedById(member),
    barred: v.pipe(v.array(id), v.check(isAscending, "ids are not in order, or one is there twice")),
    invited: sortedById(invitation),
    primary: id,
  }),
  v.check((one) => membersAreAcceptors(one), "a member is no acceptor"),
  v.check(({ members, primary }) => members.some((one) => one.id === primary), "the primary is no member"),
);

function membersAreAcceptors({ members, acceptors }: Pick<View, "members" | "acceptors">): boolean {
  const incarnations = new Map(acceptors.map((one) => [one.id, one.incarnation]));
  return members.every((one) => incarnations.get(one.id) === one.incarnation);
}

export const accepted: Schema<AcceptedValue> = v.strictObject({ ballot, value: view });
