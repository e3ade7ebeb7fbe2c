// What a network's record says about its encryption. Plain traffic only crosses public addresses if a user has asked for that:
//
//   the option `encrypted`   the network
//   true                     is encrypted. Weft adds the option to the overlays that it encrypts by default
//   false, from a user       is plain everywhere
//   false, from Weft         couldn't be encrypted in place, and has `keptPlain` in its driver's state
//   absent                   is plain: it is routed, belongs to no cluster, or is about to be encrypted
import { DOOR_NETWORK, isDoor } from "./doors.ts";
import type { NetworkRecord } from "./records.ts";
import { isMesh } from "./roles.ts";

export const ENCRYPTED_OPTION = "encrypted";

/** Why an overlay couldn't be encrypted in place. */
export const PLAIN_REASONS = ["keyless-peer", "mtu"] as const;
export type PlainReason = (typeof PLAIN_REASONS)[number];

export const isEncrypted = ({ driverState }: Pick<NetworkRecord, "driverState">): boolean => driverState.encrypted === true;

/** The same by a network's options, which the API shows. */
export function hasEncryptedOption(options: NetworkRecord["options"]): boolean {
  const text = options[ENCRYPTED_OPTION];
  return text !== undefined && !/^(0|f|false)$/i.test(text);
}

/** Reports whether the network can span hosts, and has no option that says whether it is encrypted. */
export const isUndecided = ({ scope, options }: Pick<NetworkRecord, "scope" | "options">): boolean =>
  scope === "global" && !(ENCRYPTED_OPTION in options);

/** Reports whether the network is plain between hosts, although no user has asked for that. */
export const isPlainUnasked = (network: NetworkRecord): boolean => isUndecided(network) || "keptPlain" in network.driverState;

/** Reports whether it is a cluster's overlay that is older than the cluster, or than the default, and so is encrypted in place. */
export const awaitsEncryption = (network: NetworkRecord): boolean =>
  network.cluster && network.driver === "overlay" && isUndecided(network);

/** Reports whether Weft has created the overlay: `ingress`, or the network of the front doors. */
export const isOwnOverlay = (network: NetworkRecord): boolean =>
  isMesh(network) ? network.isAutomatic === true : network.cluster && network.name === DOOR_NETWORK && isDoor(network);
