// The published ports of cluster services are open on all hosts. These services share the network `ingress`, where each has one more VIP,
// the same on all hosts (drivers/overlay/ingress.ts).
//
//   client ─ any host: its rules translate host:8000 to the VIP ─> engine ─> a member here, or another host ─> a member there
//
// The network is created with the first published port, and is encrypted.
// Users who want other settings can replace it while no service publishes ports.
import { unavailable, WeftError } from "../../../base/errors.ts";
import { isEncrypted, isOwnOverlay } from "../../../records/encryption.ts";
import type { NetworkRecord } from "../../../records/records.ts";
import { isMesh } from "../../../records/roles.ts";
import { INGRESS_NETWORK, lacksEncryption } from "../../plan/own-overlays.ts";
import type { Context } from "../../state/context.ts";
import { otherHostsOf } from "../endpoints/meeting.ts";
import { createNetwork } from "../networks/create.ts";
import { encryptNetwork } from "../networks/encrypt.ts";
import { takeNetwork } from "../networks/take.ts";

/** Returns the cluster's ingress network, and creates it if it is missing. `mustEncrypt`: for a service on an encrypted network. */
export async function ensureIngress(context: Context, mustEncrypt: boolean): Promise<NetworkRecord> {
  const network = await findOrCreate(context);
  if (isOwnOverlay(network) && !isEncrypted(network) && (mustEncrypt || lacksEncryption(context, network))) {
    await encryptNetwork(context, network);
    await otherHostsOf(context).meet([network]);
  }
  return context.state.networks.get(network.id) ?? network;
}

async function findOrCreate(context: Context): Promise<NetworkRecord> {
  const { state, pending, cluster } = context;
  const existing = (): NetworkRecord | undefined =>
    [...state.networks.values()].find((network) => isMesh(network) && !pending.has(network.id));
  const found = existing();
  if (found !== undefined) return found;
  const request = { name: INGRESS_NETWORK, driver: "overlay", ingress: true, isAutomatic: true };
  try {
    return await createNetwork(context, { ...request, enableIpv6: true });
  } catch (error) {
    if (!(error instanceof WeftError)) throw error;
    // Another host, or a concurrent call, created it.
    const theirs = cluster?.networks()?.find(isMesh);
    if (theirs !== undefined) await takeNetwork(context, theirs);
    const network = existing();
    if (network !== undefined) return network;
    if (error.code === "ALREADY_EXISTS")
      throw unavailable(`${error.message}: to publish ports, this service needs an ingress network of the cluster`);
    return await createNetwork(context, request);
  }
}
