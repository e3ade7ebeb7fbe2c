// Tells the engine which hosts have a link or a path with a smaller MTU than this host's link. Overlays have one MTU, so packets for such a
// host may be too long. A switch or router drops them and reports nothing; the engine tells the sandbox that sends them.

import { linkMtu } from "../../../cluster/link-mtu.ts";
import type { NodeRow } from "../../../cluster/rows.ts";
import type { ClusterView } from "../../../cluster/view.ts";
import type { PathDeclaration } from "../../../datapath/declarations.ts";
import { leastMtu } from "../../../datapath/tables/paths.ts";
import { needsEspProbes } from "../../../previous-release/esp-probes.ts";
import { vtepAddress } from "../../plan/other-hosts.ts";
import { attempt } from "../../state/commit.ts";
import type { Context } from "../../state/context.ts";

type PathContext = Pick<Context, "cluster" | "datapath" | "keys" | "log" | "underlay">;

const OWNER = "paths to other hosts";
/** The longest IP packet. A loopback interface has a larger MTU. */
const LINK_MTU_MAX = 65_535;

/** One path for each address by which this host knows the other's VTEP. A relay on the path may have the narrowest link. */
function narrowPaths(context: PathContext, cluster: ClusterView): PathDeclaration[] {
  const [nodes, own] = [cluster.otherNodes(), context.underlay.mtuBytes];
  const self = cluster.node(cluster.self?.id ?? "");
  const measured = cluster.pathMtus?.();
  const plainMtuOf = (node: NodeRow): number => Math.min(linkMtu(own, self, node), measured?.get(node.id) ?? own);
  const mtuOf = (node: NodeRow): number => (needsEspProbes(node) ? plainMtuOf(node) : linkMtu(own, self, node));
  if (nodes.every((node) => plainMtuOf(node) >= own)) return [];
  const paths = new Map<string, Required<PathDeclaration>>();
  for (const node of nodes) {
    for (const encrypted of [false, true]) {
      const address = vtepAddress(context, node, encrypted);
      if (address !== null) paths.set(address, { address, port: node.vxlanPort, mtuBytes: mtuOf(node), plainMtuBytes: plainMtuOf(node) });
    }
  }
  const relays = new Map(
    (context.keys?.peers() ?? []).flatMap(({ address, path }) => (path.kind === "relayed" ? [[address, path.by]] : [])),
  );
  return [...paths.values()].flatMap(({ plainMtuBytes, ...path }): PathDeclaration[] => {
    const byRelay = paths.get(relays.get(path.address) ?? "")?.mtuBytes ?? Number.POSITIVE_INFINITY;
    if (Math.min(plainMtuBytes, byRelay) >= own) return [];
    const within = (bytes: number): number => Math.max(Math.min(bytes, byRelay, LINK_MTU_MAX), leastMtu(path.address));
    const mtuBytes = within(path.mtuBytes);
    return [{ ...path, mtuBytes, ...(within(plainMtuBytes) < mtuBytes && { plainMtuBytes: within(plainMtuBytes) }) }];
  });
}

export class HostPaths {
  readonly #context: PathContext;
  #declared: readonly PathDeclaration[] = [];

  constructor(context: PathContext) {
    this.#context = context;
  }

  /** Releases everything that names a host with a port it no longer has, because networks couldn't declare the new one. */
  async release(cluster: ClusterView): Promise<void> {
    if (this.#declared.length === 0) return;
    const ports = new Map(narrowPaths(this.#context, cluster).map(({ address, port }) => [address, port]));
    await this.#declare(this.#declared.filter(({ address, port }) => ports.get(address) === port));
  }

  follow(cluster: ClusterView): Promise<void> {
    return this.#declare(narrowPaths(this.#context, cluster));
  }

  async #declare(paths: readonly PathDeclaration[]): Promise<void> {
    if (JSON.stringify(paths) === JSON.stringify(this.#declared)) return;
    const isDone = await attempt(this.#context, "sending narrow links to the engine", () =>
      this.#context.datapath.declare(OWNER, { paths }),
    );
    if (isDone) this.#declared = paths;
  }
}
