// Shows which containers have no fast path because they might misuse a veth (plan/veths.ts), and which can misuse one all the same.
import { command, type Diagnostic, diagnostic, option, type Phrase, remedy, say } from "../../diagnostics/diagnostic.ts";
import { recreateNetwork } from "../../diagnostics/recreate.ts";
import type { SandboxRecord } from "../../records/records.ts";
import { viewEndpoints } from "../plan/endpoints.ts";
import { isDoubted, vethRisk, wantsVeth } from "../plan/veths.ts";
import type { ViewContext } from "../state/context.ts";
import { rightsOf } from "../state/rights.ts";
import { stackInode } from "./sandboxes.ts";

/** Counts the veths in the sandbox's namespace, which may be about to disappear. */
async function countVeths(context: ViewContext, sandbox: SandboxRecord): Promise<{ readonly own: number; readonly foreign: number }> {
  const macs = new Set(context.state.endpointsOfSandbox(sandbox.id).map(({ mac }) => mac));
  const all = await rightsOf(context)
    .vethMacs(sandbox.namespacePath)
    .catch(() => []);
  const own = all.filter((mac) => macs.has(mac)).length;
  return { own, foreign: all.length - own };
}

/** Returns why a container has no fast path, although its networks and its host have one. Null: that isn't the case. */
export async function whyNoFastPath(context: ViewContext, sandbox: SandboxRecord): Promise<string | null> {
  if (sandbox.stack.kind !== "given" || stackInode(context, sandbox) === null) return null;
  const wanted = viewEndpoints(context, sandbox).filter(
    ({ driver, network, endpoint }) =>
      endpoint.guest?.isMoved !== false && wantsVeth(driver.declareEndpoint(network, endpoint, sandbox.namespacePath)),
  );
  if ((await countVeths(context, sandbox)).own >= wanted.length) return null;
  const risk = vethRisk(context, sandbox);
  if (risk === null) return "the fast path wasn't available when it was connected: restart it";
  return `${risk}. With NET_ADMIN and the fast path, it could reach all networks of this host. If you trust all containers here, set datapath.trustContainers`;
}

/** Warns of containers that have both NET_ADMIN and a veth: from an earlier version, by a sidecar that came later, or from their engine. */
export async function vethWarnings(context: ViewContext): Promise<readonly Diagnostic[]> {
  const { namespaces, state } = context;
  const doubted = [...state.sandboxes.values()].filter((sandbox) => isDoubted(context, sandbox));
  const inodes = doubted.map(({ namespacePath }) => namespaces.inode(namespacePath));
  const admins = rightsOf(context).netAdmins(inodes.filter((inode) => inode !== null));
  const warnings = doubted.map(async (sandbox, at): Promise<Diagnostic[]> => {
    const pid = admins.get(inodes[at] ?? 0);
    if (pid === undefined || stackInode(context, sandbox) === null) return [];
    const { own, foreign } = await countVeths(context, sandbox);
    const through = (what: string, advice: Phrase): Diagnostic =>
      diagnostic(
        "net-admin-veth",
        sandbox.name,
      )`process ${pid} in sandbox ${sandbox.name} has NET_ADMIN, and can reach all networks of this host through ${what}: ${advice}`;
    if (own + foreign === 0) {
      // It has deleted its veth, or Docker has moved an interface back to the host.
      const isOpen = await rightsOf(context)
        .leadsToHost(sandbox.namespacePath)
        .catch(() => false);
      return isOpen ? [through("an interface that it had earlier", replacement(sandbox))] : [];
    }
    // Beside Docker's veth, a container gets one of Weft's again at each start.
    const isOwnToBlame = own > 0 && (foreign === 0 || sandbox.engine !== "docker");
    return [
      ...(isOwnToBlame ? [through("the sandbox's veth", replacement(sandbox))] : []),
      ...(foreign === 0 ? [] : [through("a veth that isn't Weft's", withoutForeign(context, sandbox))]),
    ];
  });
  return (await Promise.all(warnings)).flat();
}

/** The namespace has to be replaced, because it keeps the id that the veth gave it. */
function replacement({ engine, name }: SandboxRecord): Phrase {
  if (engine === "docker") return remedy`run ${command(`docker restart ${name}`)}, then restart the containers that share its network`;
  return engine === undefined
    ? remedy`remove the sandbox and its namespace, and create both again`
    : remedy`create the container or pod again`;
}

function withoutForeign({ state }: ViewContext, { engine, id }: SandboxRecord): Phrase {
  if (engine !== "docker") return remedy`create it again, only on Weft's networks, or without NET_ADMIN`;
  // Docker's containers on macvlan always get its bridge, too.
  const isOnMacvlan = state.endpointsOfSandbox(id).some(({ networkId }) => state.networks.get(networkId)?.driver === "macvlan");
  const where = isOnMacvlan ? "on ipvlan instead of macvlan" : say`only on Weft's networks with ${option("weft.gateway", "true")}`;
  return remedy`create it again, ${where}, or without NET_ADMIN. For a new option, ${recreateNetwork("NETWORK")}. Docker adds that veth for its ports and bridges, with the same risk without Weft`;
}
