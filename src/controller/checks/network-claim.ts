// What a Compose file with `ipam: { driver: weft }` may ask for. Any host of a cluster can send such a claim, so a manager checks all of
// it. Errors use the words of that file.
import { isDeepStrictEqual } from "node:util";
import { alreadyExists, forbidden, invalidArgument } from "../../base/errors.ts";
import { someOf } from "../../base/text.ts";
import { RENAME_CAUTION, removalLine } from "../../diagnostics/recreate.ts";
import { COMMON_OPTIONS, PORTS_MASQUERADE } from "../../drivers/options.ts";
import { configure, isAny } from "../../ipam/subnets.ts";
import { containsPrefix, parsePrefix } from "../../net/prefix.ts";
import { isIpv6 } from "../../net/text.ts";
import { DOOR_NETWORK } from "../../records/doors.ts";
import { ENCRYPTED_OPTION } from "../../records/encryption.ts";
import { type Claimant, isProjectNetwork, type NetworkClaim } from "../../records/network-claims.ts";
import type { IpamConfig, NetworkRecord } from "../../records/records.ts";
import { isSharedWithDocker, roleOf } from "../../records/roles.ts";
import { INGRESS_NETWORK } from "../plan/own-overlays.ts";
import type { ViewContext } from "../state/context.ts";
import { checkName } from "../state/names.ts";

const SPELLING = "`ipam: { driver: weft }`";
const { fdbLimit: _limit, fdbAgeS: _age, ...HARMLESS } = COMMON_OPTIONS;
/** The overlay's other options, such as its VNI, affect other networks. */
const ALLOWED = [ENCRYPTED_OPTION, PORTS_MASQUERADE.key, ...Object.values(HARMLESS).map(({ key }) => key)];
/** Such a name would select another network, or take the name of a later one. */
const LIKE_AN_ID = /^(?:docker-)?[0-9a-f]{12,}$/;
const PRIVATE = ["10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "fc00::/7"].map((text) => parsePrefix(text));
/** The largest subnets for hosts that may not deploy. */
const LENGTH_MIN = { 4: 16, 6: 48 } as const;

type Drivers = Pick<ViewContext, "drivers">;

/** Reports whether two texts of an option mean the same. Undefined: it isn't set. */
function isSameOption({ drivers }: Drivers, key: string, ...texts: [string | undefined, string | undefined]): boolean {
  const [one, other] = texts.map((text) => drivers.get("overlay").readOptions(text === undefined ? {} : { [key]: text }));
  return isDeepStrictEqual(one, other);
}

/** Throws INVALID_ARGUMENT for what no host may ask for. It needs no name, so it can be called when Docker creates the network. */
export function checkClaimedSettings(context: Drivers, { options, subnets }: Pick<NetworkClaim, "options" | "subnets">): void {
  context.drivers.get("overlay").readOptions(options);
  if (!isSameOption(context, ENCRYPTED_OPTION, options[ENCRYPTED_OPTION] ?? "", "")) {
    throw invalidArgument(
      `a network with ${SPELLING} is always encrypted: remove ${ENCRYPTED_OPTION}: "${options[ENCRYPTED_OPTION]}" from its driver_opts`,
    );
  }
  const reserved = Object.keys(options).find((key) => !ALLOWED.includes(key));
  if (reserved !== undefined) {
    throw invalidArgument(
      `a network with ${SPELLING} can't have the option ${reserved}, which affects other networks: remove it from driver_opts, or create the network on a manager`,
    );
  }
  for (const entry of subnets) {
    const prefix = parsePrefix(entry.subnet);
    const other = subnets.find((one) => one !== entry && isIpv6(one.subnet) === isIpv6(entry.subnet));
    if (isAny(prefix)) throw invalidArgument(`invalid subnet ${entry.subnet}: remove it from ipam.config, and Weft chooses one`);
    if (other !== undefined) {
      throw invalidArgument(
        `a network with ${SPELLING} has one subnet for each IP version: remove ${entry.subnet} or ${other.subnet} from ipam.config`,
      );
    }
    configure(prefix, entry);
  }
}

/** The same with the name. */
export function checkClaim(context: Drivers, claim: NetworkClaim): void {
  const { composeName: name } = claim;
  checkName(name, "network name");
  if (roleOf({ name, ingress: false }) !== "user" || [INGRESS_NETWORK, DOOR_NETWORK].includes(name) || LIKE_AN_ID.test(name))
    throw invalidArgument(`the network name ${name} is reserved for Weft: choose another one with \`name:\``);
  checkClaimedSettings(context, claim);
}

/** How an administrator lets a host deploy. */
export const howToPermit = ({ name }: Claimant): string => `run \`weft node update --deploy on ${name}\` on a manager`;

/** Throws FORBIDDEN if the host may not give a new network these subnets. Others could hide public addresses, or leave no subnet free. */
export function checkClaimedSubnets({ subnets }: NetworkClaim, claimant: Claimant): void {
  if (claimant.mayDeploy) return;
  for (const { subnet } of subnets) {
    const prefix = parsePrefix(subnet);
    const lengthMin = LENGTH_MIN[prefix.family];
    if (prefix.length >= lengthMin && PRIVATE.some((one) => containsPrefix(one, prefix))) continue;
    throw forbidden(
      `host ${claimant.name} may only choose private subnets up to a /${lengthMin}, not ${subnet}: change ipam.config, or ${howToPermit(claimant)}`,
    );
  }
}

/** The error for a claim whose name belongs to a network that no claim has created. `where`: "the cluster", "host a". */
export function nameTaken(network: NetworkRecord, where: string): Error {
  const { name, composeName = name } = network;
  if (composeName !== name) {
    return alreadyExists(
      `${where} already has a network ${composeName} from a Compose file without ${SPELLING}: change that file and deploy it first, or choose another name with \`name:\` or \`-p\`. ${RENAME_CAUTION}`,
    );
  }
  const use = isSharedWithDocker(network) ? "replace its settings with `external: true`" : `add \`weft.network: ${name}\` to driver_opts`;
  return alreadyExists(
    `${where} already has a network ${name}, which belongs to no project: choose another name with \`name:\` or \`-p\`. ${RENAME_CAUTION}. To use that network, ${use}`,
  );
}

const subnetText = ({ subnet, ipRange, gateway, auxAddresses }: IpamConfig): string =>
  [
    `subnet: ${subnet}`,
    ...(ipRange === null ? [] : [`ip_range: ${ipRange}`]),
    `gateway: ${gateway}`,
    ...Object.entries(auxAddresses)
      .map(([name, address]) => `${name}: ${address}`)
      .sort(),
  ].join(", ");

/** Returns the first setting in which they differ, as the network has it and as the claim does. A claim without a subnet accepts any. */
function differenceOf(context: Drivers, network: NetworkRecord, claim: NetworkClaim): readonly [has: string, wanted: string] | null {
  const flags = { internal: "internal", enableIpv4: "enable_ipv4", enableIpv6: "enable_ipv6" } as const;
  for (const [field, key] of Object.entries(flags) as [keyof typeof flags, string][])
    if (network[field] !== claim[field]) return [`\`${key}: ${network[field]}\``, `\`${key}: ${claim[field]}\``];
  for (const entry of claim.subnets) {
    const wanted = subnetText(configure(parsePrefix(entry.subnet), entry));
    const has = network.ipam.filter(({ subnet }) => isIpv6(subnet) === isIpv6(entry.subnet)).map(subnetText);
    if (!has.includes(wanted)) return [`\`${has.join(", ")}\``, `\`${wanted}\``];
  }
  for (const key of new Set([...Object.keys(network.options), ...Object.keys(claim.options)])) {
    const texts = [network.options[key], claim.options[key]] as const;
    if (key === ENCRYPTED_OPTION || isSameOption(context, key, ...texts)) continue;
    // Converting adds it to one host's file. It only changes what a host shows to its own containers, as Docker's bridge does.
    if (key === PORTS_MASQUERADE.key && claim.options[key] === undefined) continue;
    return texts.map((text) => (text === undefined ? `no ${key}` : `\`${key}: ${text}\``)) as [string, string];
  }
  return null;
}

/** Throws unless the claim describes this network. `hosts`: the others that claim it. */
export function checkSameNetwork(context: Drivers, network: NetworkRecord, claim: NetworkClaim, hosts: readonly string[]): void {
  if (!isProjectNetwork(network)) throw nameTaken(network, network.cluster ? "the cluster" : "this host");
  const on = hosts.length === 0 ? "" : ` on ${someOf(hosts)}`;
  if (network.project !== claim.project) {
    throw alreadyExists(
      `network ${network.name} belongs to project ${network.project}${on}, not to ${claim.project}: choose another name with \`name:\`, or use the same project name`,
    );
  }
  const difference = differenceOf(context, network, claim);
  if (difference === null) return;
  const remedy =
    hosts.length === 0
      ? `remove what \`weft network inspect ${network.name}\` lists on it, and start the project again`
      : `use the same settings on all hosts. To change them, first run \`${removalLine([claim.composeName])}\` on all of them, and then start the project with --force-recreate`;
  throw invalidArgument(`network ${network.name} has ${difference[0]}${on}, but this file has ${difference[1]}: ${remedy}`);
}
