// Installed releases print these links for as long as they run, so add to this list and never remove from it.

/** An error's `help` ends with its code in lower case. */
const ERROR_CODES = `
  AddressInUse BadMessage Busy CalendarNotReady ChangeRefused Closed DataInUse Diverged Fenced FlightFailed Forbidden
  Internal InvalidInput InvalidOptions JobCancelled JobDataDropped JobFailed JobNotFound JobOutOfRoom LockLost
  MachineFailed NoQuorum OptionsDisagree Overloaded QuotaExceeded SessionExpired Stale StorageFailed Timeout
  Unauthorized UnknownCommand WrongCluster WrongMachine WrongProtocol`;

/** Each link of a message or an alert rule, with the words by which its page answers that message. */
export const RELEASED_LINKS: Record<string, readonly string[]> = {
  "docs/guides/frameworks.md": ["reload", "external", "machinesUrl"],
  "docs/guides/job-versions.md#continue-in-a-new-job": [],
  "docs/operations/divergence.md": ["before-edit", "--force --machine"],
  "docs/operations/growing.md": ["WrongCluster", "members remove", "recover"],
  "docs/operations/security.md": ["viewstamp secret", "--allow-anonymous"],
  "docs/operations/troubleshooting.md#two-holders-have-the-same-lock": ["different clusters"],
  ...Object.fromEntries(
    ERROR_CODES.trim()
      .split(/\s+/)
      .map((code) => [`docs/reference/errors.md#${code.toLowerCase()}`, []]),
  ),
};
