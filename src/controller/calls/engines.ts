// The controller's calls for the plugins of Docker, podman and CNI runtimes.

import { isDefaultSubnet } from "../../ipam/default-pools.ts";
import type { GatewaySkips } from "../../ipam/ipam.ts";
import type { ClosedPort } from "../../nat/bridge-closures.ts";
import { formatPrefix, parsePrefix } from "../../net/prefix.ts";
import type { Id, NetworkRecord, SandboxRecord } from "../../records/records.ts";
import { EGRESS_ADDRESS_LABEL } from "../../records/settings.ts";
import { keptAddresses, leaseAddress, leaseKept, returnAddress } from "../changes/containers/addresses.ts";
import { describeContainer, identifyContainer, labelContainer } from "../changes/containers/description.ts";
import {
  addressesInContainer,
  connectContainer,
  createContainer,
  disconnectContainer,
  findContainer,
  gatewaysOfContainer,
  isContainerGone,
  limitContainer,
  listContainers,
  publishOfContainer,
  removeContainer,
  unpublishOfContainer,
} from "../changes/containers/in-place.ts";
import { applyListLabels, changeContainerLists, refreshContainerNames } from "../changes/containers/lists.ts";
import { drainContainer, enlistContainer, enlistRefused, setContainerNotReady } from "../changes/containers/membership.ts";
import { attachContainer, detachContainer, endContainer, settleContainers } from "../changes/containers/moved-interfaces.ts";
import { routeContainer } from "../changes/containers/routes.ts";
import { takeDockersRanges } from "../changes/endpoints/docker-ranges.ts";
import { requireGateway } from "../changes/endpoints/host.ts";
import { keepAddresses, keptFrom } from "../changes/endpoints/kept.ts";
import { hasSpareForAnother, noteContainers, reviewReservations } from "../changes/endpoints/spares.ts";
import { freeSubnet } from "../changes/networks/create.ts";
import { admit } from "../changes/projects/admit.ts";
import { checkNetworkClaim, claimNetwork, keepNetworks } from "../changes/projects/claimed-networks.ts";
import { noteAwaited, noteListed } from "../changes/projects/claims.ts";
import { keepsPolicies, nameNetwork, retireNetwork, reviveNetwork } from "../changes/projects/networks.ts";
import { moveData } from "../changes/projects/owners.ts";
import { applyDomainLabel, followDomainLabels, followProjects } from "../changes/projects/reconcile.ts";
import { removeProject } from "../changes/projects/removal.ts";
import { chooseSharing } from "../changes/projects/sharing.ts";
import { refuseOtherOptions } from "../checks/same-options.ts";
import { addressOwner } from "../plan/address-owners.ts";
import { hiddenRoute } from "../plan/host-conflicts.ts";
import { sitePorts } from "../plan/own-sites.ts";
import { settingOfSandbox } from "../plan/settings.ts";
import type { Context } from "../state/context.ts";
import { type ComposeLayout, type Conversions, type EnginePlugin, enginesOf, type NetworkHold } from "../state/engines.ts";
import { isClaimed } from "../state/reservations.ts";
import { rightsOf } from "../state/rights.ts";
import { containerInNamespace, hasContainerEnded, interfaceState, withoutNamespace } from "../views/containers.ts";
import { refusedDomains } from "../views/doors.ts";
import { claimMasqueradeObstacle, driverMasqueradeObstacle, masqueradeObstacleOf } from "../views/masquerade-obstacles.ts";
import { previewShare } from "../views/project-data/choices.ts";
import { previewData } from "../views/project-data/preview.ts";
import { listProjects, namesElsewhere } from "../views/projects.ts";
import { inspectSandbox } from "../views/sandboxes.ts";

/** The setting datapath.trustContainers. */
const trustsContainers = (context: Context): boolean => rightsOf(context).areTrusted;

export const CONTAINERS = {
  // For engines that move interfaces into namespaces that they create later.
  attach: attachContainer,
  detach: detachContainer,
  settle: settleContainers,
  inNamespace: containerInNamespace,
  interfaceState,
  hasEnded: hasContainerEnded,
  withoutNamespace,
  end: endContainer,
  route: routeContainer,
  identify: identifyContainer,
  describe: describeContainer,
  label: labelContainer,
  changeLists: changeContainerLists,
  refreshNames: refreshContainerNames,
  drain: drainContainer,
  setNotReady: setContainerNotReady,
  // For engines that create the namespace first.
  list: listContainers,
  find: findContainer,
  create: createContainer,
  connect: connectContainer,
  disconnect: disconnectContainer,
  publish: publishOfContainer,
  unpublish: unpublishOfContainer,
  remove: removeContainer,
  isGone: isContainerGone,
  limitRate: limitContainer,
  applyListLabels,
  addresses: addressesInContainer,
  gateways: gatewaysOfContainer,
  // For both.
  enlist: enlistContainer,
  enlistRefused,
  applyDomainLabel,
  followDomainLabels,
  inspect: inspectSandbox,
};

export const PROJECTS = {
  list: listProjects,
  remove: removeProject,
  move: moveData,
  choose: chooseSharing,
  previewShare,
  previewData,
  /** Undefined: no engine's plugin is running. */
  layout: (context: Context, project: string): Promise<ComposeLayout> | undefined =>
    enginesOf(context)
      .plugins.find((one) => one.layoutOfProject)
      ?.layoutOfProject?.(project),
  /** Undefined: Docker's plugin isn't running. */
  conversions: (context: Context): Conversions | undefined => enginesOf(context).plugins.find((one) => one.conversions)?.conversions,
  sitePorts,
  trustsContainers,
  hostSubnets: ({ attached }: Context): string[] => attached.subnets.map(formatPrefix),
  namesElsewhere,
  /** The domains that containers ask for in vain, on any host. */
  refusedDomains,
  follow: followProjects,
  // For container engines.
  nameNetwork,
  retireNetwork,
  reviveNetwork,
  keepsPolicies,
  checkNetworkClaim,
  claimNetwork,
  claimMasqueradeObstacle,
  driverMasqueradeObstacle,
  masqueradeObstacleOf,
  keepNetworks,
  admit,
  noteListed,
  noteAwaited,
};

/** What the plugins of container engines need apart from their containers. */
export const ENGINES = {
  leaseAddress,
  /** The addresses that engines have requested and that no endpoint has. */
  leasedAddresses: ({ leases }: Context): Context["leases"]["asked"] => leases.asked,
  returnAddress,
  ...{ leaseKept, keptAddresses, keptFrom, keepAddresses, noteContainers, reviewReservations, hasSpareForAnother },
  /** Reports whether the managers assign the network's addresses. */
  isClaimed,
  takeDockersRanges,
  freeSubnet,
  /** The families in which a new network of this driver has no gateway address, unless the user sets one. */
  skippedGateways: ({ drivers }: Context, driver: string, draft: Pick<NetworkRecord, "options" | "internal">): GatewaySkips =>
    drivers.get(driver).skipsGateway?.(draft) ?? { 4: false, 6: false },
  /** Throws if the driver doesn't accept these options. */
  checkOptions: ({ drivers }: Context, driver: string, options: NetworkRecord["options"]): void =>
    void drivers.get(driver).readOptions(options),
  /** Overlays need an underlay, and a worker can't create networks for the cluster. A failed join leaves an address that doesn't count. */
  mayCreateOverlays: ({ cluster, host: { underlay } }: Context): boolean =>
    underlay.addresses.length > 0 && (cluster?.self?.isManager ?? !underlay.isAutomatic),
  hiddenRoute,
  addressOwner,
  refuseOtherOptions,
  requireGateway,
  trustsContainers,
  /** Reports whether the kernel has accepted the rules. */
  closeBridgePorts: async ({ nat }: Context, ports: readonly ClosedPort[]): Promise<boolean> =>
    (await nat?.closeBridgePorts?.(ports)) ?? false,
  /** A network with `weft.dhcp` and without `--subnet` gets one from the default pools, which isn't its LAN's. */
  hasMadeUpSubnet: (_: Context, { ipam }: NetworkRecord): boolean =>
    ipam.some(({ subnet, ipRange }) => ipRange === null && isDefaultSubnet(parsePrefix(subnet))),
  addPlugin: (context: Context, plugin: EnginePlugin): void => void enginesOf(context).plugins.push(plugin),
  withEgressAddress: (context: Context): SandboxRecord[] =>
    [...context.state.sandboxes.values()].filter((one) => settingOfSandbox(context, one, EGRESS_ADDRESS_LABEL) !== undefined),
  /** Makes `hold` report which networks an engine still needs. */
  holdNetworks: (context: Context, hold: (network: NetworkRecord) => NetworkHold | null): void =>
    void enginesOf(context).networkHolds.push(hold),
  /** Keeps this host from joining the networks for which `isRouteless` returns true, unless a user asks for it. */
  keepRoutesOff: (context: Context, isRouteless: (id: Id) => boolean): void => void enginesOf(context).routelessNetworks.push(isRouteless),
  /** `addresses` returns where an engine's containers expect this host on an overlay. */
  expectHostAt: (context: Context, addresses: (id: Id) => readonly string[]): void => void enginesOf(context).gateways.push(addresses),
  /** Reports whether this host is in a cluster, and reaches no manager. Only kept addresses and spares are available then. */
  lacksManager: ({ cluster }: Context): boolean => cluster?.isConnected === false,
};
