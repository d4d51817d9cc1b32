/**
 * Stops a command whose `viewstamp` was killed. SIGKILL cannot be caught, so a shell waits for this process's end of a
 * pipe to close. A shell needs little memory, and still works when a lack of memory caused the kill.
 *
 * The watchdog must stop the command before the session can expire. It allows only half of the TTL and the lock delay
 * for that, because a third of the TTL may have passed since the last keep-alive.
 * @module
 */
import { spawn } from "node:child_process";
import type { SupervisedProcess } from "./posix.ts";

/**
 * Finds the processes as `treeOf` does. `tree` lists the live ones, and forgets an id before the system can reuse it.
 * `ps` shows no environment or session, so only /proc reveals the orphans outside the command's group. The other groups
 * get SIGTERM when `PosixSupervisor` would send it.
 */
const SCRIPT = `
command=$1 group=$2 marker=$3 half=$4 tree=$1
read -r stat </proc/$PPID/stat && set -- \${stat##*) } && session=$4
read -r _

processes() {
  [ -n "$session" ] || { ps -A -o pid= -o ppid= -o pgid= -o state=; return; }
  for folder in /proc/[0-9]*; do
    read -r stat <"$folder/stat" || continue
    set -- \${stat##*) }
    parent=$2
    [ "$4" = "$session" ] && grep -qF "$marker" "$folder/environ" && parent=marked
    [ "$4" = "$group" ] && parent=marked
    echo "\${folder#/proc/} $parent $3 $1"
  done
}

find_tree() {
  table=$(processes) before=
  until [ "$tree" = "$before" ]; do
    before=$tree
    tree=$(echo "$table" | while read -r id parent its_group state; do
      case $state in [ZX]*) continue ;; esac
      case " $before marked group$group " in *" $id "* | *" $parent "* | *" group$its_group "*) printf '%s ' "$id" ;; esac
    done)
  done
}

tell_other_groups() {
  told=yes
  echo "$table" | while read -r id _ its_group _; do
    case " $tree " in *" $id "*) [ "$its_group" = "$group" ] || kill -s TERM "$id" ;; esac
  done
}

find_tree
if [ "$group" = "$command" ]; then told=; kill -s TERM -- "-$group"; else told=yes; kill -s TERM $tree; fi
for _ in first second; do
  sleep "$half" &
  timer=$!
  while [ -n "$tree" ] && kill -0 $timer; do
    sleep 0.1
    find_tree
    case " $tree " in *" $command "*) ;; *) [ -n "$told" ] || tell_other_groups ;; esac
  done
  kill $timer
  [ -n "$told" ] || tell_other_groups
done
[ -z "$tree" ] && exit
[ "$group" = "$command" ] && kill -s KILL -- "-$group"
kill -s KILL $tree
`;

/** Returns the function that dismisses the watchdog. `failed` is called if it cannot start. */
export function startWatchdog(
  { pid, detached, marker, graceMs }: Omit<SupervisedProcess, "refused">,
  failed: (error: Error) => void,
): () => void {
  const args = [
    "-c",
    SCRIPT,
    "viewstamp-watchdog",
    `${pid}`,
    detached ? `${pid}` : "none",
    marker,
    `${graceMs / 2000}`,
  ];
  try {
    // In a session of its own, the watchdog survives a kill of this process's whole group.
    const shell = spawn("/bin/sh", args, { stdio: ["pipe", "ignore", "ignore"], detached: true });
    shell.on("error", failed).unref();
    return () => void shell.kill("SIGKILL");
  } catch (error) {
    failed(error as Error);
    return () => {};
  }
}
