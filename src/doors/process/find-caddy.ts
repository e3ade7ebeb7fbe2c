// Chooses this host's Caddy: the one of the setting `door.caddy`, or else the one in PATH if it is new enough, or else that of the package
// weft-caddy. The one in PATH comes first, because its owner may have chosen it for its version or modules.
import { execFile } from "node:child_process";
import { realpathSync, statSync } from "node:fs";
import { promisify } from "node:util";
import { unavailable } from "../../base/errors.ts";
import { PACKAGED_CADDY_PATH } from "../../base/paths.ts";
import { remedy, say } from "../../base/phrase.ts";
import { findProgram, isProgram } from "../../base/programs.ts";
import { type Caddy, isUsable, NEEDED } from "./caddy.ts";

const VERSION_MS = 10_000;
const UNKNOWN = "unknown";

export class CaddyFinder {
  readonly #chosen: string | null;
  readonly #packaged: string;
  readonly #timeoutMs: number;
  /** The last result for each place, which spares running the program again. */
  readonly #known = new Map<string, Caddy>();

  /** `chosen`: the setting. */
  constructor(chosen: string | null, packaged: string = PACKAGED_CADDY_PATH, timeoutMs: number = VERSION_MS) {
    this.#chosen = chosen;
    this.#packaged = packaged;
    this.#timeoutMs = timeoutMs;
  }

  /** Returns null if the host has none, and one that is too old if it has no other. Throws if the setting names none that will do. */
  async find(): Promise<Caddy | null> {
    if (this.#chosen !== null) return await this.#checked(this.#chosen);
    const place = findProgram("caddy");
    const own = place === null ? null : await this.#examine(place);
    // A program that was too slow to tell its version may well be new enough. The next search asks it again.
    if (own !== null && (own.isLate || isUsable(own.caddy.version))) return own.caddy;
    return (isProgram(this.#packaged) ? await this.#examine(this.#packaged) : own)?.caddy ?? null;
  }

  async #checked(place: string): Promise<Caddy> {
    const caddy = isProgram(place) ? (await this.#examine(place)).caddy : null;
    if (caddy !== null && isUsable(caddy.version)) return caddy;
    const fault = caddy === null ? "is no program" : caddy.version === UNKNOWN ? "tells no version" : `has version ${caddy.version}`;
    throw unavailable(
      say`door.caddy must name ${NEEDED}, but ${place} ${fault}: ${remedy`correct or remove the setting, and restart the daemon`}`,
    );
  }

  async #examine(place: string): Promise<{ readonly caddy: Caddy; readonly isLate: boolean }> {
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
