// The open TAPs of a daemon that is being replaced, which the new daemon takes over. The interfaces keep their carrier, and the new daemon
// doesn't have to open thousands of them, which would take most of the time during which sandboxes have no traffic.
import { statSync } from "node:fs";
import { OWN_NAMESPACE } from "../base/paths.ts";
import { type AdoptedTap, native } from "./native.ts";
import { closeFds, settleAll } from "./port.ts";
import { configureTapPort, isOfHost, type OpenTap, type TapSettings, vethRequestOf, withVethBeside } from "./tap.ts";
import { findVeth, type Veths } from "./veths.ts";

const IN_PARALLEL = 24;

export class AdoptedTaps {
  readonly #fds: Map<string, number>;
  readonly #taken: TapSettings[] = [];
  /** The old daemon has several descriptors of a TAP: its own, and those of its workers. One is enough. */
  readonly #spare: number[];

  private constructor(taps: readonly AdoptedTap[]) {
    this.#fds = new Map(taps.map(({ fd, name, namespace }) => [`${namespace} ${name}`, fd]));
    const kept = new Set(this.#fds.values());
    this.#spare = taps.map(({ fd }) => fd).filter((fd) => !kept.has(fd));
  }

  /** Takes over the TAPs of a running process; none if the kernel refuses it. */
  static async of(pid: number): Promise<AdoptedTaps> {
    const taps = await native()
      .adoptTaps(pid)
      .catch(() => []);
    return new AdoptedTaps(taps);
  }

  /** Returns the port's TAP, which then belongs to the caller. Null if it has to be opened. */
  async take(port: TapSettings, veths: Veths | null): Promise<OpenTap | null> {
    if (this.#fds.size === 0) return null;
    const veth = veths === null || isOfHost(port) ? null : await findVeth(veths, vethRequestOf(port));
    const namespace = statSync(veth === null ? (port.namespacePath ?? OWN_NAMESPACE) : veths!.namespacePath, { throwIfNoEntry: false });
    const key = `${namespace?.ino} ${veth?.tap ?? port.interfaceName}`;
    const fd = this.#fds.get(key);
    if (fd === undefined) return null;
    this.#fds.delete(key);
    this.#taken.push(port);
    return veth === null ? await withVethBeside(fd, port, veths) : { fd, veth: veth.index };
  }

  /** Applies this version's settings to the TAPs that are in use, and closes the others. */
  async settle(): Promise<void> {
    const left = [...this.#fds.values(), ...this.#spare.splice(0)];
    this.#fds.clear();
    await closeFds(left);
    await settleAll(this.#taken.splice(0), IN_PARALLEL, configureTapPort);
  }
}
