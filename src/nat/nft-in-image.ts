// Runs nftables commands from Weft's container. The image's library reads all tables, and crashes on sets that nftables 1.1.2 or newer has
// written, for example for fail2ban. It also lacks the extensions that describe iptables' rules. So the host's own `nft` comes first.
import { execFile } from "node:child_process";
import { existsSync, lstatSync, symlinkSync } from "node:fs";
import { orNull, unavailable } from "../base/errors.ts";
import { ADDON_PATH } from "../base/paths.ts";
import { HOST_ROOT, hostPath } from "../base/platform.ts";
import type { Native, NftablesOutcome } from "../ports/native.ts";
import { run } from "./iptables.ts";

type Library = Pick<Native, "runNftables">;

const PROGRAMS = ["/usr/sbin/nft", "/usr/bin/nft", "/sbin/nft"];
const TOO_OLD = / v(0\.|1\.0\.[01]\b)/;
/** The daemon recognises its own changes by this name of the process (native/src/netlink/rule_watch.rs). */
const LINK = "/weft-nft";
const LIMITS = { timeout: 60_000, maxBuffer: 256 << 20 };

let version: string | undefined;
let hasLibraryRead = false;
let queue: Promise<unknown> = Promise.resolve();

/** Returns the path under which the host runs its nft. Null: it has none that accepts Weft's rules. */
async function hostsProgram(): Promise<string | null> {
  const program = PROGRAMS.find((path) => existsSync(hostPath(path)));
  if (program === undefined) return null;
  version ??= await run(program, ["--version"]);
  if (TOO_OLD.test(version)) return null;
  const hasLink = orNull(() => lstatSync(LINK, { throwIfNoEntry: false }) ?? symlinkSync(program, LINK)) !== null;
  return hasLink ? `/proc/${process.pid}/root${LINK}` : program;
}

/** Lets another process take the risk first. */
async function requireReadable(): Promise<void> {
  const argv = ["-e", 'require(process.argv[1]).runNftables("list ruleset")', ADDON_PATH];
  hasLibraryRead ||= await new Promise((resolve) => execFile(process.execPath, argv, LIMITS, (error) => resolve(!error?.signal)));
  if (!hasLibraryRead) throw unavailable("this host has rules that the image's nftables can't read: install nftables on the host");
}

async function runNow(library: Library, commands: string, dryRun: boolean): Promise<NftablesOutcome> {
  const before = await library.runNftables("");
  if (commands === "") return before;
  const program = await hostsProgram();
  if (program === null) {
    await requireReadable();
    return await library.runNftables(commands, dryRun);
  }
  // nft only reads files and pipes, and Node's pipes are sockets.
  const script = `cat | chroot ${HOST_ROOT} ${program} --stateless ${dryRun ? "--check" : ""} --file -`;
  return await new Promise((resolve) => {
    const child = execFile("/bin/sh", ["-c", script], LIMITS, (failure, output, stderr) => {
      const error = stderr.replace(/^# Warning.*\n|^\/dev\/stdin:\S* /gm, "");
      resolve({ ...before, code: failure === null ? 0 : 1, output, error });
    });
    child.stdin?.on("error", () => {}).end(`${commands}\n`); // the callback reports that the program has ended
  });
}

/** Runs one call at a time, as the library does. */
export function runInImage(library: Library, commands: string, dryRun: boolean): Promise<NftablesOutcome> {
  const outcome = queue.then(() => runNow(library, commands, dryRun));
  queue = outcome.catch(() => {});
  return outcome;
}
