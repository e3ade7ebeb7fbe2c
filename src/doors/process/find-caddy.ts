// Chooses this host's Caddy: the one of the setting `door.caddy`, or else that of the package weft-caddy, or else the one in PATH.
//
// A host whose last door ran the one in PATH keeps it, because its owner may have chosen it. A row remembers that, also while the host
// has no door.
import { execFile } from "node:child_process";
import { realpathSync, statSync } from "node:fs";
import { promisify } from "node:util";
import { unavailable } from "../../base/errors.ts";
import { PACKAGED_CADDY_PATH } from "../../base/paths.ts";
import { command, remedy, say } from "../../base/phrase.ts";
import { findProgram, isProgram } from "../../base/programs.ts";
import { type Diagnostic, diagnostic } from "../../diagnostics/diagnostic.ts";
import type { HostRows } from "../host-rows.ts";
import { type Caddy, isUsable, NEEDED } from "./caddy.ts";
import { STARTED } from "./starts.ts";

const VERSION_MS = 10_000;
const UNKNOWN = "unknown";
/** The row that says whether the last door ran the Caddy in PATH. */
const USES_PATH = "caddy-from-path";

interface InPath {
  readonly place: string;
  /** The same without links. */
  readonly path: string;
}

interface Examined {
  readonly caddy: Caddy;
  /** Whether it was too slow to tell its version. */
  readonly isLate: boolean;
}

/** A program that was too slow may well be new enough. The next search asks it again. */
const mayDo = ({ caddy, isLate }: Examined): boolean => isLate || isUsable(caddy.version);

export class CaddyFinder {
  /** Set if the last search has kept the one in PATH, although the package's would do. */
  warning: Diagnostic | null = null;
  readonly #chosen: string | null;
  readonly #rows: HostRows;
  readonly #packaged: string;
  readonly #timeoutMs: number;
  /** The last result for each place, which spares running the program again. */
  readonly #known = new Map<string, Caddy>();

  /** `chosen`: the setting. */
  constructor(chosen: string | null, rows: HostRows, packaged: string = PACKAGED_CADDY_PATH, timeoutMs: number = VERSION_MS) {
    this.#chosen = chosen;
    this.#rows = rows;
    this.#packaged = packaged;
    this.#timeoutMs = timeoutMs;
  }

  /** Returns null if the host has none, and one that is too old if it has no other. Throws if the setting names none that will do. */
  async find(): Promise<Caddy | null> {
    const inPath = this.#otherInPath();
    const caddy = this.#chosen === null ? await this.#choose(inPath) : await this.#checked(this.#chosen);
    if (caddy !== null && this.#hasDoorWith(caddy.path)) await this.#remember(caddy.path === inPath?.path);
    return caddy;
  }

  /** Null: PATH has none, or only a link to the package's. */
  #otherInPath(): InPath | null {
    const place = findProgram("caddy");
    if (place === null) return null;
    const path = realpathSync(place);
    return isProgram(this.#packaged) && realpathSync(this.#packaged) === path ? null : { place, path };
  }

  async #choose(inPath: InPath | null): Promise<Caddy | null> {
    const packaged = isProgram(this.#packaged) ? await this.#examine(this.#packaged) : null;
    const hasPackage = packaged !== null && mayDo(packaged);
    const isWanted = inPath !== null && (!hasPackage || this.#rows.get(USES_PATH) === true);
    const other = isWanted ? await this.#examine(inPath.place) : null;
    const takesOther = other !== null && mayDo(other);
    this.warning = isWanted && takesOther && hasPackage ? this.#warningAbout(inPath.place) : null;
    return (takesOther ? other : (packaged ?? other))?.caddy ?? null;
  }

  #warningAbout(place: string): Diagnostic {
    const advice = remedy`set door.caddy to ${this.#packaged} to switch, or to ${place} to keep it, and run ${command("systemctl restart weft")}`;
    return diagnostic("caddy-from-path")`the front door still runs ${place}, which lacks the patches and updates of weft-caddy: ${advice}`;
  }

  #hasDoorWith(path: string): boolean {
    return [...this.#rows.list(STARTED).values()].some((stamp) => String(stamp).startsWith(`${path} `));
  }

  async #remember(usesPath: boolean): Promise<void> {
    const before = this.#rows.get(USES_PATH);
    // A full disk mustn't take the door's Caddy away. The next search tries again.
    if (before !== usesPath) await this.#rows.change([{ key: USES_PATH, before, after: usesPath }]).catch(() => {});
  }

  async #checked(place: string): Promise<Caddy> {
    const caddy = isProgram(place) ? (await this.#examine(place)).caddy : null;
    if (caddy !== null && isUsable(caddy.version)) return caddy;
    const fault = caddy === null ? "is no program" : caddy.version === UNKNOWN ? "tells no version" : `has version ${caddy.version}`;
    throw unavailable(
      say`door.caddy must name ${NEEDED}, but ${place} ${fault}: ${remedy`correct or remove the setting, and restart the daemon`}`,
    );
  }

  async #examine(place: string): Promise<Examined> {
    const path = realpathSync(place);
    const { size, mtimeMs } = statSync(path);
    const stamp = `${path} ${size} ${mtimeMs}`;
    const known = this.#known.get(place);
    if (known?.stamp === stamp && known.version !== UNKNOWN) return { caddy: known, isLate: false };
    const { stdout, isLate } = await promisify(execFile)(path, ["version"], { timeout: this.#timeoutMs }).then(
      ({ stdout }) => ({ stdout, isLate: false }),
      ({ killed }: { killed?: boolean }) => ({ stdout: "", isLate: killed === true }),
    );
    // "v2.11.4 h1:...", or "2.11.4" from Debian
    const caddy = { path, stamp, version: /^v?(\d+\.\d+[\w.-]{0,20})/.exec(stdout)?.[1] ?? UNKNOWN };
    this.#known.set(place, caddy);
    return { caddy, isLate };
  }
}
