// The fast path's programs on the host's interfaces, from one daemon to the next:
//
//   an earlier daemon's programs forward ─> `takeOver` replaces them, and connects the uplinks ─> `leave` lets them go on forwarding
import { secondPortOf } from "../../net/second-port.ts";
import { isIpv6 } from "../../net/text.ts";
import { haveVeths, keepPrograms, removeUnusedVeths, replacePrograms, uplinks } from "../../ports/fast-path.ts";
import { prepareVeths } from "../../ports/veths.ts";
import type { DatapathLog, DatapathOptions } from "../datapath-api.ts";
import type { LoadedFastPath } from "./load.ts";

/** The part of the data path's settings that this file needs. */
interface Settings {
  readonly fastPath: LoadedFastPath;
  readonly options: DatapathOptions;
  readonly addresses: readonly string[];
  readonly vxlanPort: number;
}

/** Reports whether the kernel should forward flows to and from other hosts. */
const usesUplinks = ({ fastPath, addresses, options }: Settings): boolean =>
  fastPath.flows !== null && options.underlayNamespacePath === undefined && addresses.some((address) => !isIpv6(address));

/** Its calls must not overlap. */
export class Attachments {
  /** Whether an earlier daemon's programs may still be forwarding. */
  areInherited = false;
  /** Why the kernel forwards no flows between hosts; empty: it does. */
  uplinkError = "";
  readonly #log: DatapathLog;

  constructor(log: DatapathLog) {
    this.#log = log;
  }

  /** Call this before any port is opened. `inherits`: existing veths keep their programs until `takeOver`. */
  async prepare({ veths }: LoadedFastPath, inherits: boolean): Promise<void> {
    this.areInherited = inherits && veths !== null;
    if (this.areInherited) keepPrograms();
    // A daemon without sandboxes removes the namespace of all veths when it ends, perhaps after this one has prepared to replace it.
    if (veths !== null && !haveVeths(veths.namespacePath)) await prepareVeths(veths.namespacePath);
  }

  async takeOver(settings: Settings): Promise<void> {
    if (!this.areInherited) return;
    await replacePrograms(settings.fastPath.veths!.namespacePath);
    this.areInherited = false;
    await this.connectUplinks(settings);
  }

  /** If that fails, the engine forwards all traffic with other hosts. */
  async connectUplinks(settings: Settings): Promise<void> {
    const { veths } = settings.fastPath;
    if (veths === null || this.areInherited) return;
    const second = settings.options.secondPort === true ? secondPortOf(settings.vxlanPort) : null;
    const failure = await uplinks.connect(veths.namespacePath, usesUplinks(settings), second).catch((error: Error) => error.message);
    if (!["", this.uplinkError].includes(failure)) this.#log("warn", `the fast path is off between hosts: ${failure}`);
    this.uplinkError = failure;
  }

  /** Does it again if another program has deleted the veth, or switched it off: flows with other hosts would be lost. */
  async repairUplinks(settings: Settings | null): Promise<void> {
    if (settings !== null && usesUplinks(settings) && !(await uplinks.areConnected())) await this.connectUplinks(settings);
  }

  /** Leaves the programs on the uplinks only if the kernel `goesOn` forwarding, and a sandbox has a veth. */
  async leave(veths: string, goesOn: boolean): Promise<void> {
    const isUnused = await removeUnusedVeths(veths);
    await (goesOn && !isUnused ? uplinks.leave() : uplinks.release());
  }
}
