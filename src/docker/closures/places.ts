// Finds the veths, addresses and published ports of a container on Docker's bridges. Docker's files have them before the container's
// program starts, and after a reboot long before the API answers. So the API is only asked if the files can't be read.
import { join } from "node:path";
import { orNull } from "../../base/errors.ts";
import type { ClosedPort } from "../../nat/bridge-closures.ts";
import { PROTOCOL_NUMBERS, PROTOCOLS } from "../../net/port-spec.ts";
import type { ContainerKernel } from "../../netns/container-kernel.ts";
import type { DockerContext } from "../host.ts";
import { endpointsOf } from "../mirror/answers.ts";
import { readContainer } from "../mirror/files/container.ts";

type Context = Pick<DockerContext, "docker" | "records" | "settings">;

export interface Place extends Pick<ClosedPort, "addresses" | "published"> {
  readonly namespacePath: string;
  /** The names that the container's ends of its veths have until Docker moves them. */
  readonly unmoved: readonly string[];
}

/** After a crash, Docker may also have records of the container's last run. */
function inFiles({ docker, records, settings }: Context, id: string): Place[] {
  return docker.files.namespacesOf(id).flatMap((name) => {
    const namespacePath = docker.dockerd.locate(join(settings().execRoot, "netns", name));
    const { planned, endpoints } = readContainer(docker.files, namespacePath);
    // Docker sends no event when Compose adds a Weft network to a container that it has just created.
    if (planned.some(({ network }) => records.networks.has(network?.id ?? ""))) return [];
    const published = endpoints
      .flatMap(({ bound }) => bound)
      .flatMap(({ Proto, HostIP, HostPort }) => {
        const protocol = PROTOCOLS.find((one) => PROTOCOL_NUMBERS[one] === Proto);
        return protocol && HostIP && HostPort ? { protocol, hostAddress: HostIP, hostPort: HostPort } : [];
      });
    const addresses = endpoints.flatMap((one) => [one.addresses[4] ?? [], one.addresses[6] ?? []].flat());
    return { namespacePath, addresses, published, unmoved: endpoints.map(({ hostName }) => hostName) };
  });
}

async function fromApi({ docker }: Context, id: string): Promise<Place[]> {
  if (!docker.isRunning) throw new Error("Docker isn't running");
  const answer = await docker.details(id);
  const { SandboxKey, Ports } = answer?.NetworkSettings ?? {};
  if (!SandboxKey) return [];
  const addresses = endpointsOf(answer).flatMap((one) => [
    ...(one.IPAddress ? [`${one.IPAddress}/${one.IPPrefixLen}`] : []),
    ...(one.GlobalIPv6Address ? [`${one.GlobalIPv6Address}/${one.GlobalIPv6PrefixLen}`] : []),
  ]);
  const published = Object.entries(Ports ?? {}).flatMap(([port, bindings]) => {
    const protocol = PROTOCOLS.find((one) => port.endsWith(`/${one}`));
    return (bindings ?? []).flatMap(({ HostIp, HostPort }) =>
      protocol && HostIp && HostPort ? { protocol, hostAddress: HostIp, hostPort: Number(HostPort) } : [],
    );
  });
  return [{ namespacePath: docker.dockerd.locate(SandboxKey), addresses, published, unmoved: [] }];
}

/** Empty: the container is stopped or gone. Rejects if that isn't known. */
export const placesOf = async (context: Context, id: string): Promise<Place[]> =>
  orNull(() => inFiles(context, id)) ?? (await fromApi(context, id));

/** The names of the host's ends of the container's veths. They are found by their indexes, because a container may change its MACs. */
export async function hostEndsOf(kernel: Pick<ContainerKernel, "links" | "namespaceInode">, place: Place): Promise<string[]> {
  // Docker may move an end at any moment, but only in this direction.
  const outside = await kernel.links(null);
  const inside = kernel.namespaceInode(place.namespacePath) === null ? [] : await kernel.links(place.namespacePath);
  const own = [...outside.filter(({ name }) => place.unmoved.includes(name)), ...inside];
  return outside.flatMap(({ name, index, peer, master }) =>
    master !== undefined && own.some((one) => one.peer === index && one.index === peer) ? name : [],
  );
}
