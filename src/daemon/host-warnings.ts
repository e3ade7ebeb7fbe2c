// What is wrong with the daemon's surroundings, as far as no subsystem reports it.
import { documentPath } from "../base/paths.ts";
import { SERVES_HOST } from "../base/platform.ts";
import type { CnmController } from "../controller/controller.ts";
import type { DatapathService } from "../datapath/datapath-api.ts";
import { type Diagnostic, diagnostic, remedy } from "../diagnostics/diagnostic.ts";
import { isHiddenFromHost, sharesMountsWithHost } from "../netns/host.ts";

/** Warns if the host can't see the sandboxes' namespaces, because the daemon has its own mount namespace. */
export function hiddenSandboxes({ sandboxes }: Pick<CnmController, "sandboxes">): Diagnostic[] {
  // Commands then run in the daemon's container.
  if (SERVES_HOST) return [];
  // With hundreds of sandboxes, checking each takes longer than everything else that a client requests.
  if (sharesMountsWithHost()) return [];
  if (!sandboxes.list().some(({ sandbox }) => sandbox.stack.kind === "own" && isHiddenFromHost(sandbox.namespacePath))) return [];
  const advice = remedy`start it without options such as ProtectSystem=, or with the Compose file of ${documentPath("install.md")}`;
  return [diagnostic("sandboxes-hidden")`the daemon has its own mount namespace, so programs outside can't enter sandboxes: ${advice}`];
}

/** Warns of the interfaces that ports are waiting for. */
export function missingInterfaces(datapath: Pick<DatapathService, "info">): Diagnostic[] {
  const { missing } = datapath.info();
  const advice = remedy`Create it again, or remove the network or sandbox that uses it`;
  return missing.map((what) => diagnostic("interface-missing")`${what} is missing: its traffic resumes when it is back. ${advice}`);
}
