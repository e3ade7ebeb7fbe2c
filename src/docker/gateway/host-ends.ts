// Finds the names of a container's interfaces on other drivers' networks, which Docker doesn't store: the host's ends of veths for
// nat/bridge-guard.ts, and the container's own for `weft.bandwidth`.
import type { ContainerRoutes } from "../../controller/changes/containers/routes.ts";
import type { ContainerKernel } from "../../netns/container-kernel.ts";
import type { ForeignNetwork, SandboxRecord } from "../../records/records.ts";
import type { StoredEndpoint } from "../mirror/files/container.ts";

type LinkInfo = Awaited<ReturnType<ContainerKernel["links"]>>[number];

/** Docker's own names begin with "eth", and before that with "veth". */
const CHOSEN_NAME = /^(?!v?eth)[\w.-]+$/;

/** Adds the names that can be found. A known `hostEnd` stays while it exists, because a container with NET_ADMIN can change its own end. */
export async function withHostEnds(
  kernel: Pick<ContainerKernel, "links" | "namespaceInode">,
  { namespacePath, foreign: known = [] }: Pick<SandboxRecord, "namespacePath" | "foreign">,
  endpoints: readonly Pick<StoredEndpoint, "mac" | "hostName">[],
  routes: ContainerRoutes,
): Promise<ContainerRoutes> {
  if (routes.foreign.length === 0) return routes;
  // Up to Docker 27, both ends are on the host at first. Docker may move one at any moment, but only in this direction.
  const outside = await kernel.links(null);
  const inside = kernel.namespaceInode(namespacePath) === null ? [] : await kernel.links(namespacePath).catch(() => []);
  const hostEnd = ({ name, mac }: ForeignNetwork): LinkInfo | undefined => {
    const before = known.find((one) => one.name === name && one.mac === mac)?.hostEnd;
    const hostName = endpoints.find((one) => one.mac === mac)?.hostName;
    const own = outside.find((link) => link.name === hostName) ?? inside.find((link) => link.mac === mac || link.name === hostName);
    const isPeer = ({ index, peer, master }: LinkInfo): boolean => index === own?.peer && peer === own.index && master !== undefined;
    return outside.find((link) => link.name === before) ?? outside.find(isPeer);
  };
  const foreign = routes.foreign.map((one) => {
    const link = one.driver === "bridge" ? hostEnd(one) : undefined;
    const interfaceName = inside.find(({ mac, name }) => mac === one.mac && CHOSEN_NAME.test(name))?.name;
    return { ...one, ...(link && { hostEnd: link.name }), ...(interfaceName && { interfaceName }) };
  });
  return { ...routes, foreign };
}
