// Decides whether an overlay is encrypted while it is in use. plan/late-encryption.ts says when that happens in a cluster.
import { ENCRYPTED_OPTION, isUndecided, type PlainReason } from "../../../records/encryption.ts";
import type { NetworkRecord } from "../../../records/records.ts";
import { networkKey } from "../../../store/keys.ts";
import { applyNetwork } from "../../apply/networks.ts";
import { commit, commitThenApply, put } from "../../state/commit.ts";
import type { Context } from "../../state/context.ts";

const encrypted = ({ drivers, host }: Context, network: NetworkRecord): NetworkRecord =>
  drivers.get(network.driver).encrypted!(network, host);

function undecidedRow({ cluster }: Context, { id }: Pick<NetworkRecord, "id">): NetworkRecord | undefined {
  return cluster?.networks()?.find((row) => row.id === id && isUndecided(row));
}

/** For managers. Does nothing if another one was first. */
export async function encryptNetwork(context: Context, network: Pick<NetworkRecord, "id">): Promise<void> {
  const before = undecidedRow(context, network);
  if (before === undefined) return;
  await context.cluster!.changeNetwork({ before, after: encrypted(context, before) });
  context.log("info", "network encrypted", { name: before.name });
}

/** The same for a network that stays plain. */
export async function keepPlain(context: Context, network: Pick<NetworkRecord, "id">, reason: PlainReason): Promise<void> {
  const before = undecidedRow(context, network);
  if (before === undefined) return;
  const options = { ...before.options, [ENCRYPTED_OPTION]: "false" };
  await context.cluster!.changeNetwork({
    before,
    after: { ...before, options, driverState: { ...before.driverState, keptPlain: reason } },
  });
  context.log("warn", "network can't be encrypted, and stays plain", { name: before.name, reason });
}

/** Encrypts an overlay that only this host has, for its first static peer. The caller holds the locks. */
export async function encryptHostNetwork(context: Context, before: NetworkRecord): Promise<void> {
  const after = encrypted(context, before);
  await commitThenApply(context, {
    what: `the encryption of network ${before.name}`,
    commit: () => commit(context, [put(networkKey(before.id), after)]),
    apply: () => applyNetwork(context, after),
    release: () => applyNetwork(context, before),
    remedy: "the next start of the daemon applies it",
  });
  context.log("info", "network encrypted", { name: before.name });
}
