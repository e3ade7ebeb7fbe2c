// Endpoints and networks as Docker stores them, for the unit tests of src/docker/gateway.
import pino from "pino";
import { KeptAddresses } from "../../../src/docker/addresses/kept.ts";
import { Gateways } from "../../../src/docker/gateway/gateways.ts";
import type { DockerHost } from "../../../src/docker/host.ts";
import { dockerdAt } from "../../../src/docker/mirror/dockerd.ts";
import type { StoredContainer, StoredEndpoint, StoredNetwork } from "../../../src/docker/mirror/files/container.ts";
import { DockerMirror } from "../../../src/docker/mirror/mirror.ts";
import { DEFAULT_SETTINGS } from "../../../src/docker/mirror/settings.ts";
import type { DockerRecords } from "../../../src/docker/records.ts";
import type { ContainerKernel } from "../../../src/netns/container-kernel.ts";

/** Has no namespaces. Nothing else is called while Docker's files can't be read. */
export const NO_KERNEL = {
  namespaceInode: () => null,
  links: async () => [],
  renameLink: async () => false,
  openNamespace: async () => {},
} as unknown as ContainerKernel;

/** For a Docker whose files can't be read, so that its containers get no stubs. */
export const gatewaysWithoutFiles = (host: DockerHost, records: DockerRecords): Gateways =>
  new Gateways({
    host,
    records,
    docker: new DockerMirror(dockerdAt("", () => null)),
    kernel: NO_KERNEL,
    log: pino({ level: "silent" }),
    settings: () => DEFAULT_SETTINGS,
  });

export const storedNetwork = (name: string, more: Partial<StoredNetwork> = {}): StoredNetwork => ({
  ...{ id: name, name, driver: "weft", isInternal: false, hasIpv6: false, options: {} },
  ...more,
});

export const storedEndpoint = (network: StoredNetwork, more: Partial<StoredEndpoint> = {}): StoredEndpoint => ({
  ...{ id: `on-${network.name}`, network, priority: 0, mac: "", hostName: "", addresses: {}, gateways: {} },
  ...{ isOnGatewayBridge: false, needsGatewayBridge: false, bound: [], requested: [], hasPorts: false },
  ...more,
});

/** A container that is about to join these networks. `names`: of its interfaces there. */
export const startingOn = (networks: readonly StoredNetwork[], names: readonly string[] = []): StoredContainer => ({
  ...{ isStarting: true, endpoints: [], networks },
  planned: networks.map((network, at) => ({ network, interfaceName: names[at] ?? "" })),
});

/** Docker's API is silent. `nameIn` returns the container with a namespace, as its files would. */
export const keptWithoutApi = (
  host: DockerHost,
  records: DockerRecords,
  nameIn: (key: string) => string | null = () => null,
): KeptAddresses =>
  new KeptAddresses({
    ...{ host, records, failed: () => {}, files: { list: () => null, nameIn } },
    docker: { inspect: () => Promise.reject(new Error("Docker isn't running")) },
    listed: () => null,
  });
