// Finds the host's ends of a container's veths on Docker's bridges, for nat/bridge-guard.ts. Docker doesn't store their names.
import type { ContainerRoutes } from "../../controller/changes/containers/routes.ts";
import type { ContainerKernel } from "../../netns/container-kernel.ts";
import type { ForeignNetwork, SandboxRecord } from "../../records/records.ts";
import type { StoredEndpoint } from "../files/container.ts";

type LinkInfo = Awaited<ReturnType<ContainerKernel["links"]>>[number];

/** Adds `hostEnd` where it can be found. A known one stays while it exists, because a container with NET_ADMIN can change its own end. */
export async function withHostEnds(
  kernel: Pick<ContainerKernel, "links" | "namespaceInode">,
  { namespacePath, foreign: known = [] }: Pick<SandboxRecord, "namespacePath" | "foreign">,
  endpoints: readonly Pick<StoredEndpoint, "mac" | "hostName">[],
  routes: ContainerRoutes,
): Promise<ContainerRoutes> {
  if (!routes.foreign.some(({ driver }) => driver === "bridge")) return routes;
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
    return link === undefined ? one : { ...one, hostEnd: link.name };
  });
  return { ...routes, foreign };
}
