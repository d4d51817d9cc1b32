// A real file system on a loop device. The device's image lacks whatever the kernel still holds in its cache, so a copy
// of it is what a power cut would leave on a drive without a write cache.
import { execFileSync, spawnSync } from "node:child_process";
import { mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, join } from "node:path";
import { until } from "../harness/until.ts";

/** A long commit interval keeps the kernel from syncing for us. */
const MOUNT_OPTIONS = { ext4: "commit=300", xfs: "nouuid", btrfs: "commit=300" };
export type FileSystem = keyof typeof MOUNT_OPTIONS;
export const FILE_SYSTEMS = Object.keys(MOUNT_OPTIONS) as FileSystem[];

const MIB = 1024 * 1024;
/** XFS needs at least 300 MiB. */
const DISK_BYTES = 400 * MIB;

const run = (program: string, ...args: string[]) => execFileSync(program, args, { encoding: "utf8", stdio: "pipe" });

export class LoopDisk {
  readonly #folder = mkdtempSync(join(tmpdir(), "viewstamp-disk-"));
  readonly #image = join(this.#folder, "image");
  readonly #kind: FileSystem;
  readonly #remove = () => this[Symbol.dispose]();
  readonly path = join(this.#folder, "mounted");

  /** Whether this host has the programs, the driver and the rights. */
  static isPossible(kind: FileSystem): boolean {
    using disk = new LoopDisk(kind);
    try {
      disk.format();
      return true;
    } catch {
      return false;
    }
  }

  constructor(kind: FileSystem) {
    this.#kind = kind;
    process.on("exit", this.#remove);
  }

  format(): void {
    mkdirSync(this.path);
    run("truncate", "--size", `${DISK_BYTES}`, this.#image);
    run(`mkfs.${this.#kind}`, "-q", this.#image);
    this.#mount();
  }

  /** Every process that uses the disk must have ended. */
  async cutPower(): Promise<void> {
    const device = basename(run("findmnt", "--noheadings", "--output", "SOURCE", this.path).trim());
    const activity = () => readFileSync(`/sys/block/${device}/stat`, "utf8").trim().split(/\s+/);
    // A copy during which the kernel wrote would show no single moment.
    await until("the device is idle during a copy", () => {
      const before = activity();
      run("cp", "--sparse=always", this.#image, `${this.#image}.cut`);
      const inFlight = before[8];
      return inFlight === "0" && `${before}` === `${activity()}`;
    });
    run("umount", this.path);
    renameSync(`${this.#image}.cut`, this.#image);
    this.#mount();
  }

  /** Leaves about this much space. */
  fill(spareBytes: number): void {
    const ballast = join(this.path, "ballast");
    mkdirSync(ballast);
    const allocate = (name: string, bytes: number) =>
      spawnSync("fallocate", ["--length", `${bytes}`, join(ballast, name)]).status === 0;
    allocate("spare", spareBytes);
    for (let bytes = 64 * MIB, count = 0; bytes >= 64 * 1024; count++) if (!allocate(`${count}`, bytes)) bytes /= 2;
    rmSync(join(ballast, "spare"));
    run("sync", "--file-system", this.path);
  }

  free(): void {
    rmSync(join(this.path, "ballast"), { recursive: true });
    // XFS and btrfs give the space back in the background.
    run("sync", "--file-system", this.path);
  }

  [Symbol.dispose](): void {
    process.off("exit", this.#remove);
    // The loop device goes with the mount.
    spawnSync("umount", ["--lazy", this.path]);
    rmSync(this.#folder, { recursive: true, force: true });
  }

  #mount(): void {
    run("mount", "-t", this.#kind, "-o", `loop,${MOUNT_OPTIONS[this.#kind]}`, this.#image, this.path);
  }
}
