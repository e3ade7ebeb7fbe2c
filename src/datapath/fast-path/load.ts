// Loads the fast path, or says why that is impossible.
//
// Sandboxes keep their veths when the setting is switched off. The kernel's programs then only connect them with the engine.

import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { IN_USER_NAMESPACE, IS_ROOTLESS, SERVES_HOST } from "../../base/platform.ts";
import { vethsPath } from "../../config/defaults.ts";
import { haveVeths, loadPrograms, type Programs, removeVeths } from "../../ports/fast-path.ts";
import type { Veths } from "../../ports/veths.ts";
import type { DatapathLog, DatapathOptions, FastPathInfo } from "../datapath-api.ts";

export interface LoadedFastPath {
  /** Null: the engine forwards everything. */
  readonly flows: Programs | null;
  /** Null: no sandbox has a veth. */
  readonly veths: Veths | null;
  readonly info: FastPathInfo;
  /** Removes what was created on the host, if the daemon doesn't start after all. */
  discard(): Promise<void>;
}

/** What tests replace. */
export interface KernelAccess {
  readonly load: typeof loadPrograms;
  readonly haveVeths: typeof haveVeths;
  readonly removeVeths: typeof removeVeths;
  readonly isRootless: boolean;
  /** Reports whether the daemon's root is only that of a user namespace, as in an unprivileged LXC container. */
  isInUserNamespace(): boolean;
}

const REMEDIES: Readonly<Record<string, string>> = {
  EPERM:
    "the daemon needs CAP_SYS_ADMIN and the system call bpf (SystemCallFilter= in its systemd unit, or the container's seccomp profile)",
  ENOSYS: "this kernel was built without BPF",
};
const REMEDY = "this needs Linux 5.10 or newer, with the modules veth, sch_ingress and cls_bpf";
const UNPRIVILEGED = "only the host's root can load BPF programs, and the daemon runs in an unprivileged container";

const HOST: KernelAccess = {
  load: loadPrograms,
  haveVeths,
  removeVeths,
  isRootless: IS_ROOTLESS,
  isInUserNamespace: () => IN_USER_NAMESPACE,
};

/** The veths of all containers would otherwise end with the daemon's own container. The next one gets this mount with /run. */
const mountOnHost = (path: string): Promise<unknown> =>
  promisify(execFile)("nsenter", ["-t", "1", "-m", `-n${path}`, "mount", "--bind", "/proc/self/ns/net", path]);

/** Without a fast path, for this reason. */
export const byEngine = (reason: string): LoadedFastPath => ({
  flows: null,
  veths: null,
  info: { by: "engine", reason },
  discard: async () => {},
});

/** Loads the kernel's programs if the user wants that, or if sandboxes need them. */
export async function loadFastPath(
  { kernel: isWanted = false, stateDir }: Pick<DatapathOptions, "kernel" | "stateDir">,
  log: DatapathLog,
  access = HOST,
): Promise<LoadedFastPath> {
  const namespacePath = vethsPath(stateDir);
  const hadVeths = access.haveVeths(namespacePath);
  const off = byEngine("switched off by datapath.kernel");
  if (!isWanted && !hadVeths) return off;
  const refused = (reason: string): LoadedFastPath => {
    if (hadVeths) log("error", `sandboxes that were created with datapath.kernel have no network: ${reason}`);
    return isWanted ? byEngine(reason) : off;
  };
  if (access.isRootless) return refused("only root can load BPF programs");
  const discard = async (): Promise<void> => {
    if (!hadVeths) await access.removeVeths(namespacePath);
  };
  try {
    const flows = await access.load(namespacePath);
    if (SERVES_HOST && !hadVeths) await mountOnHost(namespacePath);
    const veths = { namespacePath, areWanted: isWanted };
    return isWanted ? { flows, veths, info: { by: "kernel", reason: "" }, discard } : { ...off, veths };
  } catch (error) {
    await discard().catch(() => {}); // the reason may be that there are no namespaces
    const { code = "", message } = error as NodeJS.ErrnoException;
    const isHopeless = code === "EPERM" && access.isInUserNamespace();
    const reason = isHopeless ? UNPRIVILEGED : `the kernel rejected Weft's BPF programs: ${message}; ${REMEDIES[code] ?? REMEDY}`;
    if (isWanted) log("info", `the packet engine forwards all packets: ${reason}`);
    return refused(reason);
  }
}
