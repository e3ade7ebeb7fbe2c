// The two files that Weft's container puts on its host, where a package would have installed a command and a socket unit. A file is only
// replaced or removed if its text shows that it is Weft's.
//
// The command is bin/host-command. It belongs in /usr/bin, because cron, and sudo and ssh on some systems, don't search /usr/local/bin.
// Debian's package also replaces it there.
//
// The spec file keeps Docker from waiting for Weft. Before Docker starts any container, it looks for the IPAM driver of each network, and
// again for each endpoint that it couldn't remove. Each search takes 15 s, one after the other, and fails, because Weft is a container. If
// a plugin has no socket, Docker reads its address from a spec file, and gives up at once if that is too long for a Unix socket (moby's
// pkg/plugins). Containers that start before Weft's socket exists then fail too, and Weft starts them (containers/failed-starts.ts).
import { lstatSync, mkdirSync, readFileSync, rmSync } from "node:fs";
import { dirname, join } from "node:path";
import { ROOT } from "../../base/paths.ts";
import { hostPath } from "../../base/platform.ts";
import { replaceFileSync } from "../../base/replace-file.ts";

/** The second is for hosts with a read-only /usr. */
const COMMAND_PATHS = ["/usr/bin/weft", "/usr/local/bin/weft"];
const COMMAND_START = "#!/bin/sh\n# Weft's container has installed this command.";
const SPEC_PATH = "/etc/docker/plugins/weft.spec";
const SPEC_START = "unix:///Weft's container hasn't started yet";
/** Docker's errors quote it. All versions of Weft know "could not resolve driver weft in registry" as the sign of an outage. */
export const SPEC = `${SPEC_START}, so Docker could not resolve driver weft in registry. This address keeps Docker from waiting for it\n`;
/** A larger file isn't Weft's, and isn't read. */
const OWN_MAX_BYTES = 64 * 1024;

export class HostFiles {
  readonly #locate: (path: string) => string;

  /** `locate` returns where this process finds a file of the host. */
  constructor(locate: (path: string) => string = hostPath) {
    this.#locate = locate;
  }

  /** Installs or updates the command. Throws the reason if the host has another `weft`, or no folder for it. */
  installCommand(dockerSocket: string): void {
    const line = `socket='${dockerSocket.replaceAll("'", "'\\''")}'`;
    const text = readFileSync(join(ROOT, "bin/host-command"), "utf8").replace(/^socket=.*/m, () => line);
    const own = COMMAND_PATHS.filter((path) => this.#ownerOf(path, COMMAND_START) === "weft");
    const other = COMMAND_PATHS.find((path) => this.#ownerOf(path, COMMAND_START) === "other");
    if (own.length === 0 && other !== undefined) throw new Error(`${other} belongs to something else`);
    const failures: string[] = [];
    for (const path of own.length > 0 ? own : COMMAND_PATHS) {
      try {
        this.#write(path, text, 0o755, own.length > 0);
        return;
      } catch (error) {
        failures.push(`cannot write ${path} (${(error as NodeJS.ErrnoException).code})`);
      }
    }
    throw new Error(failures.join(", and "));
  }

  /** Writes or removes the spec file. Another file with that name stays. */
  setSpec(isWanted: boolean): void {
    const owner = this.#ownerOf(SPEC_PATH, SPEC_START);
    if (isWanted && owner === "nobody") this.#write(SPEC_PATH, SPEC, 0o644, false);
    if (!isWanted && owner === "weft") rmSync(this.#locate(SPEC_PATH));
  }

  /** Removes both files. Reports whether there were any. */
  remove(): boolean {
    const own = COMMAND_PATHS.filter((path) => this.#ownerOf(path, COMMAND_START) === "weft");
    if (this.#ownerOf(SPEC_PATH, SPEC_START) === "weft") own.push(SPEC_PATH);
    for (const path of own) rmSync(this.#locate(path));
    return own.length > 0;
  }

  #ownerOf(path: string, start: string): "nobody" | "weft" | "other" {
    const stats = lstatSync(this.#locate(path), { throwIfNoEntry: false });
    if (stats === undefined) return "nobody";
    return stats.isFile() && stats.size <= OWN_MAX_BYTES && readFileSync(this.#locate(path), "utf8").startsWith(start) ? "weft" : "other";
  }

  /** Nobody sees half a file, not even after a power cut. Unless it `replaces` one, it fails if the path exists. */
  #write(path: string, text: string, mode: number, replaces: boolean): void {
    const target = this.#locate(path);
    // Docker takes files that end in .spec for plugins.
    const draft = join(dirname(target), ".weft-draft");
    mkdirSync(dirname(target), { recursive: true });
    replaceFileSync(target, text, { mode, flush: true, draft, exclusive: !replaces });
  }
}
