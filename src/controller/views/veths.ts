// Shows which containers have no fast path because they might misuse a veth (plan/veths.ts), and which can misuse one all the same.
import { SERVES_HOST } from "../../base/platform.ts";
import { someOf } from "../../base/text.ts";
import { command, type Diagnostic, diagnostic, option, type Phrase, remedy, say } from "../../diagnostics/diagnostic.ts";
import { recreateCommand } from "../../diagnostics/recreate.ts";
import { composeNamesOf, shownNetworkName } from "../../records/projects.ts";
import type { SandboxRecord } from "../../records/records.ts";
import { isEgress } from "../../records/roles.ts";
import { viewEndpoint, viewEndpoints } from "../plan/endpoints.ts";
import { restrictionsAt } from "../plan/exits.ts";
import { isDoubted, vethRisk, wantsVeth } from "../plan/veths.ts";
import type { ViewContext } from "../state/context.ts";
import { rightsOf } from "../state/rights.ts";
import { GATEWAY_BRIDGE } from "./paths.ts";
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
    const start = `process ${pid} in sandbox ${sandbox.name} has NET_ADMIN, and can reach all networks of this host through`;
    const through = (what: string, advice: Phrase): Diagnostic => diagnostic("net-admin-veth", sandbox.name)`${start} ${what}: ${advice}`;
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
      ...(foreign === 0 ? [] : [ofForeignVeth(context, sandbox, start)]),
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

/** The container's own lists and policies, and those that keep it from its neighbours. */
function rulesAtStake(context: ViewContext, sandbox: SandboxRecord): string[] {
  const { state } = context;
  const rules = viewEndpoints(context, sandbox).flatMap((view) => {
    const endpoints = isEgress(view.network) ? [view.endpoint] : state.endpointsOfNetwork(view.network.id);
    const inbound = endpoints.flatMap((endpoint) => {
      const server = state.sandboxes.get(endpoint.sandboxId ?? "");
      return server === undefined || server.isUnnamed ? [] : restrictionsAt(context, server, viewEndpoint(context, endpoint), "ingress");
    });
    return [...(sandbox.isUnnamed ? [] : restrictionsAt(context, sandbox, view, "egress")), ...inbound];
  });
  return [...new Set(rules)];
}

/** Docker's veth is the same risk as without Weft, so it only matters to a user who relies on Weft's rules. */
function ofForeignVeth(context: ViewContext, sandbox: SandboxRecord, start: string): Diagnostic {
  const warn = diagnostic("net-admin-veth", sandbox.name);
  if (sandbox.engine !== "docker")
    return warn`${start} a veth that isn't Weft's: ${remedy`create it again, only on Weft's networks, or without NET_ADMIN`}`;
  const rules = rulesAtStake(context, sandbox);
  const advice = withoutDockersVeth(context, sandbox);
  // Only a container from before the upgrade starts with a list of its own (docker/gateway/join.ts).
  const later = (sandbox.egress ?? sandbox.ingress) === undefined ? "" : ", so a new container won't start";
  if (rules.length > 0) return warn`${start} Docker's veth, past ${someOf(rules)}${later}: ${remedy`${advice}`}`;
  return diagnostic(
    "net-admin-unconfined",
    sandbox.name,
  )`${start} Docker's veth, as it could without Weft: ${remedy`to confine it, ${advice}`}`;
}

function withoutDockersVeth(context: ViewContext, sandbox: SandboxRecord): Phrase {
  const bridges = (sandbox.foreign ?? []).flatMap(({ name, driver }) => (driver === "bridge" && name !== GATEWAY_BRIDGE ? name : []));
  if (bridges.length > 0) return say`create it again without Docker's network ${someOf(bridges)}`;
  const networks = viewEndpoints(context, sandbox).flatMap(({ network }) => (isEgress(network) ? [] : network));
  // Docker's containers on macvlan always get its bridge, too.
  if (networks.some(({ driver }) => driver === "macvlan")) return say`create it again on ipvlan instead of macvlan`;
  const network = networks.find(({ internal }) => !internal) ?? networks[0];
  const name = network === undefined ? "NETWORK" : shownNetworkName(network);
  const gateway = option("weft.gateway", "true");
  const steps =
    composeNamesOf(sandbox) === null
      ? say`recreate network ${name} with ${gateway}, and then its containers`
      : say`give network ${name} ${gateway}, and run ${recreateCommand([name])}`;
  // `weft project apply` checks the firewall itself.
  const isChecked = composeNamesOf(sandbox) !== null && !SERVES_HOST;
  const firewall = isChecked ? "" : ", and the host's firewall applies to them, so open them there first";
  return say`${steps}. \`docker ps\` then no longer shows that network's ports${firewall}`;
}
