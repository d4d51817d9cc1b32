/**
 * `viewstamp secret` and `viewstamp credential`. Neither contacts a cluster.
 * @module
 */

import { issueCredential } from "../../hosting/setup/issue-credential.ts";
import { readSecrets } from "../../hosting/setup/setting-source.ts";
import { generateSecret } from "../../kernel/auth/secrets.ts";
import { sourceOf } from "../arguments.ts";
import type { Command } from "../command.ts";
import { exitCode, UsageError } from "../exit-codes.ts";
import { secretOptions } from "../security-options.ts";

export const secret: Command = {
  name: "secret",
  summary: "Print a new random secret for a cluster",
  positionals: [],
  options: {},
  details: [
    "Give the same secret to every node, with --secret-file or VIEWSTAMP_SECRET. Anyone who has it has full control " +
      "of the cluster, so keep the file private:",
    "  (umask 077; viewstamp secret > viewstamp.secret)",
  ],
  run: async (_args, terminal) => {
    terminal.data(generateSecret());
    return exitCode.ok;
  },
};

export const credential: Command = {
  name: "credential",
  summary: "Print a credential for a client, signed with the cluster's secret",
  positionals: [],
  options: {
    subject: { type: "string", value: "NAME", required: true, help: "the service or user that it is for" },
    allow: { type: "string", value: "RIGHT", required: true, repeats: true, help: "grant a right; may be repeated" },
    "ttl-ms": { type: "string", value: "MS", help: "expire after MS (default: valid as long as the secret is)" },
    ...secretOptions,
  },
  details: [
    "A right is admin, MACHINE:read:NAME or MACHINE:write:NAME. NAME may end in *, and write includes read. " +
      "steal, snapshot save and membership changes need admin. For example:",
    "  viewstamp credential --subject billing --allow 'locks:write:invoice/*' --allow 'kv:read:config/*'",
    "Other commands read the credential from VIEWSTAMP_CREDENTIAL or --credential-file.",
  ],
  run: async (args, terminal) => {
    const ttlMs = args.has("ttl-ms") ? args.integer("ttl-ms", undefined, 1, Number.MAX_SAFE_INTEGER) : undefined;
    const secrets = readSecrets(sourceOf(args));
    if (secrets === undefined)
      throw new UsageError("the cluster's secret is missing; give --secret-file FILE or set VIEWSTAMP_SECRET");
    const subject = args.text("subject");
    terminal.data(await issueCredential({ secret: secrets, subject, rights: args.list("allow"), ttlMs }));
    return exitCode.ok;
  },
};
