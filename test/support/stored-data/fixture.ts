// The fixtures in test/fixtures/releases. Each is an archive of what one release has stored:
//
//   host/ manager/ worker/   the state directories
//   backup.json              from `weft cluster store backup`
//   plain.key handshake.key  the key files of the host's static peers
//   shown.json               what the release showed after a reboot with this data
//
// A release that lacked a feature has no such file. To look inside: tar --list --zstd --file ARCHIVE
import { execFileSync } from "node:child_process";
import { existsSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { constants, zstdCompressSync, zstdDecompressSync } from "node:zlib";
import { ROOT } from "../../../src/base/paths.ts";
import { ADDRESSES, type Role, STATE_DIR, type StoredHosts } from "./stored-hosts.ts";

const FOLDER = join(ROOT, "test/fixtures/releases");
const ENDING = ".tar.zst";
const SHIFTED_CLOCK = join(import.meta.dirname, "shifted-clock.cjs");
const TAR_MAX_BYTES = 64 * 2 ** 20;

/** The roles with a state directory. */
export const STORING: readonly Role[] = ["host", "manager", "worker"];

/** The JSON that each command has printed. */
export type Outputs = Readonly<Record<string, unknown>>;

export interface Shown {
  /** When the data was stored. */
  readonly at: string;
  /** The spare machine has restored the backup. */
  readonly outputs: Readonly<Partial<Record<Role, Outputs>>>;
}

export const fixtureNames = (): string[] =>
  readdirSync(FOLDER).flatMap((file) => (file.endsWith(ENDING) ? file.slice(0, -ENDING.length) : []));

export function pack(folder: string, name: string): void {
  // This format keeps the fractions of seconds. The time of a file says when a sandbox's program ended.
  const options = ["--format=posix", "--pax-option=delete=atime,delete=ctime", "--sort=name", "--numeric-owner", "--directory", folder];
  const tar = execFileSync("tar", ["--create", ...options, ...readdirSync(folder)], { maxBuffer: TAR_MAX_BYTES });
  writeFileSync(join(FOLDER, name + ENDING), zstdCompressSync(tar, { params: { [constants.ZSTD_c_compressionLevel]: 19 } }));
}

export function unpack(name: string, folder: string): Shown {
  const input = zstdDecompressSync(readFileSync(join(FOLDER, name + ENDING)));
  execFileSync("tar", ["--extract", "--numeric-owner", "--directory", folder], { input });
  return JSON.parse(readFileSync(join(folder, "shown.json"), "utf8"));
}

/**
 * Starts the daemons on an unpacked fixture, without Docker or Caddy. Their clocks go on from `at`, so that certificates and the history
 * have the same age in every run.
 */
export async function open(hosts: StoredHosts, folder: string, at: string): Promise<void> {
  const clock = { NODE_OPTIONS: `--require=${SHIFTED_CLOCK}`, WEFT_TEST_CLOCK_BEHIND_MS: String(Date.now() - Date.parse(at)) };
  for (const machine of hosts.lab.machines) machine.environment = { ...machine.environment, ...clock };
  const start = async (role: Role): Promise<void> => {
    await hosts[role].shell('cp --archive "$1" "$2"', join(folder, role), STATE_DIR);
    await hosts[role].startWeft();
  };
  await Promise.all(STORING.filter((role) => existsSync(join(folder, role))).map(start));
}

/** Restores the fixture's backup on the spare machine, whose daemon is running. It can't reach the cluster's hosts. */
export const restore = ({ spare }: StoredHosts, folder: string): Promise<string> =>
  spare.weft("cluster", "store", "restore", "--advertise-address", ADDRESSES.spare, join(folder, "backup.json"));
