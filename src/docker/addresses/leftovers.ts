// Removes the addresses and endpoints that Docker has requested and doesn't list, because it ended before it had stored Weft's answer, or
// couldn't report their removal. An auxiliary address is listed, and so is a container's on another driver's network.
import type { EngineAddress } from "../../controller/state/leases.ts";
import { isSameAddress } from "../../net/address.ts";
import type { DockerContext } from "../host.ts";
import { endpointsOf } from "../mirror/answers.ts";
import type { Snapshot } from "../mirror/mirror.ts";
import type { DockerEndpoint } from "../records.ts";

/** Docker's own address management, which doesn't ask plugins. */
const OWN_IPAM = ["default", "null"];

/** `older`: leases from well before the snapshot. Docker may be about to store newer ones. */
export async function releaseUnlisted(
  { host, docker, log }: DockerContext,
  { networks }: Snapshot,
  older: readonly EngineAddress[],
): Promise<void> {
  const isLeased = ({ question }: EngineAddress): boolean => host.engines.leasedAddresses().some((one) => one.question === question);
  if (!older.some(isLeased)) return;
  const listed: (string | undefined)[] = [];
  for (const { Id } of networks.filter(({ IPAM }) => !OWN_IPAM.includes(IPAM?.Driver ?? ""))) {
    const { IPAM, Containers } = (await docker.network(Id)) ?? {};
    listed.push(...(IPAM?.Config ?? []).flatMap(({ AuxiliaryAddresses }) => Object.values(AuxiliaryAddresses ?? {})));
    listed.push(...Object.values(Containers ?? {}).flatMap(({ IPv4Address, IPv6Address }) => [IPv4Address, IPv6Address]));
  }
  for (const lease of older) {
    if (!isLeased(lease) || listed.some((text) => text && isSameAddress(text, lease.address))) continue;
    await host.engines.returnAddress(lease.network, lease.address);
    log.info({ address: lease.address }, "released an address that Docker requested but doesn't use");
  }
}

/** The same for endpoints. */
export async function deleteUnlisted(
  { docker, records }: DockerContext,
  driver: { deleteEndpoint(ids: { NetworkID: string; EndpointID: string }): Promise<unknown> },
  gateways: { arrange(namespacePath: string): Promise<void> },
  { containers }: Snapshot,
  older: ReadonlyMap<string, DockerEndpoint>,
): Promise<void> {
  const listed = new Set(containers.flatMap(endpointsOf).map(({ EndpointID }) => EndpointID));
  for (const [id, endpoint] of older) {
    if (listed.has(id) || records.endpoint(id) !== endpoint) continue;
    const members = (await docker.network(endpoint.networkId))?.Containers;
    if (!members || records.endpoint(id) !== endpoint || Object.values(members).some(({ EndpointID }) => EndpointID === id)) continue;
    await driver.deleteEndpoint({ NetworkID: endpoint.networkId, EndpointID: id });
    // Its container may have lost the default route with it.
    if (endpoint.joined !== null) await gateways.arrange(endpoint.joined);
  }
}
