// Creates networks: checks the request, chooses subnets (subnets.ts), stores the network and applies it. A failure
// undoes the steps before it.

import { alreadyExists, forbidden, invalidArgument, unavailable, WeftError } from "../../../base/errors.ts";
import { shortId } from "../../../base/text.ts";
import type { Driver, NetworkDraft } from "../../../drivers/driver.ts";
import { DEFAULT_IPAM } from "../../../ipam/ipam.ts";
import type { ReservedPrefix } from "../../../ipam/reserved-prefixes.ts";
import { ENCRYPTED_OPTION } from "../../../records/encryption.ts";
import type { IpamConfig, NetworkRecord } from "../../../records/records.ts";
import { EGRESS_NETWORK, isMadeForDocker, roleOf } from "../../../records/roles.ts";
import { networkKey } from "../../../store/keys.ts";
import type { Put } from "../../../store/store.ts";
import { warnOfGateways } from "../../apply/lan-gateways.ts";
import { applyNetwork } from "../../apply/networks.ts";
import { warnOfOverlaps } from "../../apply/overlaps.ts";
import { settle, settleRest } from "../../apply/settle.ts";
import {
  CONFIGURATION_DRIVER,
  checkOnlyIngress,
  checkRequest,
  checkScope,
  withConfiguration,
  withFamilyOptions,
  withPlainLists,
} from "../../checks/network-request.ts";
import { isEncryptedByDefault } from "../../checks/plain-traffic.ts";
import { ownRecord } from "../../plan/ranges.ts";
import { attempt, commit, commitThenApply, put, type Revert } from "../../state/commit.ts";
import { type Context, newId } from "../../state/context.ts";
import { policiesFor } from "../../state/kept-policies.ts";
import { exclusive, NETWORKS_LOCK, networkLock } from "../../state/locks.ts";
import { checkName, refusePredefined } from "../../state/names.ts";
import { unaskedHostsOf } from "../../state/unasked-hosts.ts";
import type { CreateNetworkRequest } from "../../types.ts";
import { refuseUsed, usedByHosts } from "./agreed-subnets.ts";
import { vacateSubnets } from "./idle-bridge.ts";
import { type ChosenSubnets, chooseSubnets, findIpamDriver, networksElsewhere, refuseOverlaps } from "./subnets.ts";

const DEFAULT_DRIVER = "bridge";
/** Each failed attempt means that another host has created a network. */
const ATTEMPTS = 16;

/** Creates a network for a user, who can't choose the names of predefined ones. */
export async function createUserNetwork(context: Context, request: CreateNetworkRequest): Promise<NetworkRecord> {
  refusePredefined(request.name);
  checkName(request.name, "network name");
  checkEgressNetwork(request);
  if (isMadeForDocker({ labels: request.labels ?? {} }))
    await vacateSubnets(context, request.ipam?.flatMap(({ subnet }) => subnet ?? []) ?? []);
  const network = await createNetwork(context, request);
  await context.nat?.refreshWarnings?.();
  await attempt(context, `checking the gateway of network ${network.name}`, () => warnOfGateways(context, network));
  return network;
}

/** Users can create the egress network themselves, with their own settings, as long as it provides egress. */
function checkEgressNetwork({ name, driver, internal, configOnly }: CreateNetworkRequest): void {
  if (name !== EGRESS_NETWORK) return;
  if ((driver && driver !== DEFAULT_DRIVER) || internal || configOnly) {
    throw invalidArgument(
      `network ${EGRESS_NETWORK} provides egress for sandboxes on overlay networks: it must be a bridge, and not internal`,
    );
  }
}

/** Throws if the request is invalid, or this host can't create such a network. */
function checkedDriver(context: Context, requested: CreateNetworkRequest): Driver {
  checkRequest(requested);
  const driver = context.drivers.get(requested.configOnly ? CONFIGURATION_DRIVER : requested.driver || DEFAULT_DRIVER);
  checkScope(requested, driver);
  const whyNoManager = driver.scope === "global" && !requested.staysHere ? (context.cluster?.whyNoManager() ?? null) : null;
  if (whyNoManager !== null) throw forbidden(`network ${requested.name} can't be created here: ${whyNoManager}`);
  return driver;
}

function familiesOf(request: CreateNetworkRequest): Pick<NetworkRecord, "enableIpv4" | "enableIpv6"> {
  const enableIpv4 = request.enableIpv4 ?? true;
  // An IPv6 subnet enables IPv6. Only an explicit false contradicts this, and planSubnets refuses it.
  const enableIpv6 = request.enableIpv6 ?? (request.ipam ?? []).some(({ subnet }) => subnet?.includes(":"));
  if (!enableIpv4 && !enableIpv6) throw invalidArgument("IPv4 and IPv6 are both disabled: enable at least one");
  return { enableIpv4, enableIpv6 };
}

/** Repeats `create` while other hosts take the subnets that it has chosen. */
async function retryOvertaken(create: () => Promise<NetworkRecord>): Promise<NetworkRecord> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await create();
    } catch (error) {
      if (!(error instanceof Overtaken)) throw error;
      if (attempt === ATTEMPTS) throw error.reason;
    }
  }
}

/** Creates any network, even a predefined one. */
export async function createNetwork(context: Context, given: CreateNetworkRequest): Promise<NetworkRecord> {
  const requested = withFamilyOptions(given);
  const { state } = context;
  const { name } = requested;
  const driver = checkedDriver(context, requested);
  const refuseTaken = (): void => {
    if (state.networkByName(name) !== undefined) throw alreadyExists(`network with name ${name} already exists`);
    state.setAside.refuseName("network", name);
    if (requested.ingress) checkOnlyIngress(state.networks.values());
  };
  refuseTaken();
  const configuration = state.networkByName(requested.configFrom ?? "");
  const request = withPlainLists(withConfiguration(requested, configuration));
  const ipam = requested.configOnly ? null : await findIpamDriver(context, driver, request);
  const { enableIpv4, enableIpv6 } = familiesOf(request);
  const id = newId(context);
  const puts: Put[] = [];
  const choose = (used: readonly ReservedPrefix[] = []): Promise<ChosenSubnets> => {
    puts.length = 0;
    return chooseSubnets(context, driver, ipam, id, { ...request, enableIpv4, enableIpv6 }, puts, used);
  };
  const isShared = isOnAllHosts(context, driver) && !request.staysHere;
  const { names, policies: brought = [] } = requested;
  const kept = names === undefined ? [] : policiesFor(context, names, isShared, false);
  const policies = [...brought, ...kept.filter((one) => !brought.some((other) => other.name === one.name))];
  const silent = new Set<string>();
  // Plugins and other hosts may take long to answer. They are queried before the lock is taken, so that other operations don't wait for
  // them.
  const chosenByPlugin = ipam?.releaseSubnets === undefined ? null : await choose();
  const used =
    isShared && chosenByPlugin === null ? await usedByHosts(context, async (known) => (await choose(known)).subnets, silent, request) : [];

  const createHeld = async (): Promise<NetworkRecord> => {
    refuseTaken();
    if (state.networkByName(requested.configFrom ?? "") !== configuration) {
      throw unavailable(`configuration network "${requested.configFrom}" has just changed: try again`);
    }
    if (chosenByPlugin !== null) refuseOverlaps(context, chosenByPlugin.subnets);
    return await retryOvertaken(async () => createChosen(chosenByPlugin ?? (await choose(used))));
  };
  const createChosen = async ({ subnets, needs }: ChosenSubnets): Promise<NetworkRecord> => {
    const draft: NetworkDraft = {
      id,
      name,
      createdAt: context.clock.nowIso(),
      role: roleOf({ name, ingress: request.ingress ?? false }),
      driver: driver.name,
      scope: driver.scope,
      cluster: isShared,
      enableIpv4,
      enableIpv6,
      internal: request.internal ?? false,
      attachable: request.attachable ?? false,
      ingress: request.ingress ?? false,
      ...(request.ingress && isShared && { isAutomatic: request.isAutomatic ?? false }),
      ...(request.isIdle && { isIdle: true }),
      configOnly: request.configOnly ?? false,
      configFrom: request.configFrom || null,
      ipamDriver: ipam?.name ?? (request.ipamDriver || DEFAULT_IPAM),
      ipamOptions: { ...request.ipamOptions },
      ipam: subnets,
      options: { ...request.options },
      labels: { ...request.labels },
      ...(request.lease && { lease: request.lease }),
      ...requested.names,
      ...(policies.length > 0 && { policies }),
    };
    const network = await storeAndApply(context, driver, draft, puts);
    if (silent.size > 0) unaskedHostsOf(context).set(id, { hosts: [...silent].sort(), at: context.clock.nowIso() });
    if (needs !== null) warnOfOverlaps(context, [network], needs);
    if (name === EGRESS_NETWORK) context.warnings.delete(EGRESS_NETWORK);
    context.log("info", "network created", { name, id: shortId(id), driver: driver.name, subnets: subnets.map(({ subnet }) => subnet) });
    return network;
  };
  try {
    if (isShared && chosenByPlugin !== null) await refuseUsed(context, chosenByPlugin.subnets, silent);
    return await context.locks.run([exclusive(NETWORKS_LOCK), exclusive(networkLock({ id }))], createHeld);
  } catch (error) {
    if (chosenByPlugin !== null && !state.networks.has(id)) {
      await context.ipam.releaseSubnets({ id, ipam: chosenByPlugin.subnets, ipamDriver: ipam!.name });
    }
    throw error;
  }
}

/** Returns a subnet that a new network of this driver could have. It isn't reserved. */
export async function freeSubnet(context: Context, driverName: string, family: 4 | 6): Promise<string> {
  const driver = context.drivers.get(driverName);
  const ipam = await context.ipam.driver(DEFAULT_IPAM);
  const request = { name: "", enableIpv4: family === 4, enableIpv6: family === 6 };
  const choose = async (used: readonly ReservedPrefix[] = []): Promise<readonly IpamConfig[]> =>
    (await chooseSubnets(context, driver, ipam, newId(context), request, [], used)).subnets;
  const [free] = await choose(isOnAllHosts(context, driver) ? await usedByHosts(context, choose) : []);
  return free!.subnet;
}

const isOnAllHosts = ({ cluster }: Pick<Context, "cluster">, { scope }: Pick<Driver, "scope">): boolean =>
  scope === "global" && (cluster?.self ?? null) !== null;

/** Docker's networks get a smaller MTU if theirs leaves no room for encryption, because Docker may have set it for all networks. */
async function newRecord(context: Context, driver: Driver, draft: NetworkDraft): Promise<NetworkRecord> {
  const host = { ...context.host, networks: [...context.host.networks, ...networksElsewhere(context, driver)] };
  const create = async (as: NetworkDraft): Promise<NetworkRecord> => ({ ...as, driverState: await driver.createNetwork(as, host) });
  if (!isEncryptedByDefault(context, draft)) return await create(draft);
  if (isMadeForDocker(draft)) return driver.encrypted!(await create(draft), host);
  return await create({ ...draft, options: { ...draft.options, [ENCRYPTED_OPTION]: "" } });
}

async function storeAndApply(context: Context, driver: Driver, draft: NetworkDraft, puts: readonly Put[]): Promise<NetworkRecord> {
  const { id } = draft;
  const row = await newRecord(context, driver, draft);
  const network = ownRecord(context, row);
  await commitThenApply(context, {
    what: `network ${network.name}`,
    pending: [id],
    created: [id],
    commit: () => storeNetwork(context, network, row, puts),
    apply: async () => {
      if (driver.addressSpace !== null) context.ipam.openNetwork(network, driver.addressSpace, [], context.state.ipam);
      await applyNetwork(context, network);
    },
    withdraw: () => settle(context, [id]),
    ...(network.cluster ? { unshare: () => context.cluster!.removeNetwork(network) } : {}),
    release: async () => {
      context.ipam.closeNetwork(id);
      await settleRest(context);
    },
    remedy: "remove it when the store is writable again",
  });
  return network;
}

/**
 * Another host has created a network with this subnet or VNI, and this host now knows it. Anything that the user didn't choose is chosen
 * again.
 */
class Overtaken extends Error {
  readonly reason: WeftError;

  constructor(reason: WeftError) {
    super(reason.message);
    this.reason = reason;
  }
}

/** Stores a network of the cluster for all hosts first, because another network may have its name or subnet there. */
async function storeNetwork(context: Context, network: NetworkRecord, row: NetworkRecord, puts: readonly Put[]): Promise<Revert> {
  if (network.cluster) {
    await context.cluster!.createNetwork(row).catch((error: unknown) => {
      throw error instanceof WeftError && error.code === "ADDRESS_IN_USE" ? new Overtaken(error) : error;
    });
  }
  try {
    return await commit(context, [put(networkKey(network.id), network), ...puts]);
  } catch (error) {
    if (network.cluster)
      await attempt(context, `removing network ${network.name} from the cluster`, () => context.cluster!.removeNetwork(network));
    throw error;
  }
}
