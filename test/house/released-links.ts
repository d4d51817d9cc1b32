// The links that messages print. They lead into the manual that is packed with the code, so move both together.
// A link that a machine stores, such as the one to `workflows.md`, can change only with the machine's version.

/** An error's `help` ends with its code in lower case. */
const ERROR_CODES = `
  AddressInUse BadMessage Busy CalendarNotReady ChangeRefused Closed DataInUse Diverged Fenced FlightFailed Forbidden
  Internal InvalidInput InvalidOptions JobCancelled JobDataDropped JobFailed JobNotFound JobOutOfRoom LockLost
  MachineFailed NoQuorum OptionsDisagree Overloaded QuotaExceeded SessionExpired Stale StorageFailed Timeout
  Unauthorized UnknownCommand WrongCluster WrongMachine WrongProtocol`;

/** Each link of a message or an alert rule, with the words by which its page answers that message. */
export const RELEASED_LINKS: Record<string, readonly string[]> = {
  "docs/guides/application.md": ["reload", "external", "machinesUrl"],
  "docs/guides/workflows.md#continue-in-a-new-job": ["job.commit"],
  "docs/operations/recovery.md": ["--force"],
  "docs/operations/recovery.md#a-command-stops-every-node": ["MachineError", "log index"],
  "docs/operations/deploying.md": ["WrongCluster", "members remove", "recover"],
  "docs/operations/security.md": ["viewstamp secret", "--allow-anonymous"],
  "docs/operations/troubleshooting.md#two-holders-have-the-same-lock": ["different clusters"],
  ...Object.fromEntries(
    ERROR_CODES.trim()
      .split(/\s+/)
      .map((code) => [`docs/reference/errors.md#${code.toLowerCase()}`, []]),
  ),
};
