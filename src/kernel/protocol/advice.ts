/**
 * Defines the advice that several error messages share. Most of it tells an operator what to check before discarding a
 * data directory. A node cannot know whether it has the only copy of the data.
 * @module
 */

/** For directories that belong to different clusters, or are copies of each other. */
export const FIND_THE_DATA: string =
  'first find out which directory has your data: "viewstamp log verify DIR" shows the cluster of each and the length ' +
  "of its log, and each node's dashboard shows its data";

/** For a node that needs a fresh copy from its own cluster. */
export const REPLACE_THE_DATA: string =
  'check with "viewstamp status" that the other nodes are serving, and so have the data. Only then start this node ' +
  "with an empty data directory (keep the old one)";

/** Replaces the text of an exception for a caller that lacks a right, because it may quote other users' data. */
export const SEE_THE_LOG = "the node's log has the error";
