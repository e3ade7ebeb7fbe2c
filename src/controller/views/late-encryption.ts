// Says what an older overlay waits for before it is encrypted, or why it has stayed plain (plan/late-encryption.ts).
import { someOf } from "../../base/text.ts";
import type { NodeRow } from "../../cluster/rows.ts";
import { command, type Diagnostic, diagnostic, option, remedy } from "../../diagnostics/diagnostic.ts";
import { awaitsEncryption, type PlainReason } from "../../records/encryption.ts";
import type { NetworkRecord } from "../../records/records.ts";
import { isUpgraded } from "../plan/key-pairs.ts";
import { awaitedHosts, encryptionReport, unansweredHosts } from "../plan/late-encryption.ts";
import type { ViewContext } from "../state/context.ts";

const namesOf = (hosts: readonly NodeRow[]): string => someOf(hosts.map(({ name }) => name).sort());

/** Null while hosts have the previous release, which the status names already. */
export function pendingEncryption(context: ViewContext, network: NetworkRecord): Diagnostic | null {
  const { cluster } = context;
  if (cluster === undefined || !awaitsEncryption(network) || !isUpgraded(context)) return null;
  const pending = diagnostic("encryption-pending", network.name);
  const report = encryptionReport(context, cluster, network);
  if (report === "no-cipher")
    return pending`network ${network.name} isn't encrypted yet, because this host has no cipher (${context.host.cipher().reason}): ${remedy`change datapath.crypto`}`;
  if (report === "unanswered")
    return pending`network ${network.name} isn't encrypted yet, because the encrypted path to ${namesOf(unansweredHosts(context, cluster, network))} hasn't answered: ${remedy`start hosts that are down, and allow UDP port 4500 between the hosts`}`;
  const awaited = report === "ready" ? awaitedHosts(context, cluster, network).filter(({ id }) => id !== cluster.self?.id) : [];
  if (awaited.length === 0) return null;
  return pending`network ${network.name} isn't encrypted yet, because it waits for ${namesOf(awaited)}: ${remedy`see ${command("weft status")} there, or remove hosts that are gone for good with ${command("weft node rm --force NAME")}`}`;
}

const REASONS: Readonly<Record<PlainReason, string>> = {
  "keyless-peer": "it had a static peer without keys",
  mtu: "encryption would leave less than its MTU, or than IPv6 needs",
};

export function keptPlainNote({ name, driverState }: NetworkRecord): Diagnostic | null {
  const reason = driverState.keptPlain as PlainReason | undefined;
  if (reason === undefined) return null;
  const keptPlain = diagnostic("network-kept-plain", name);
  return keptPlain`network ${name} has stayed unencrypted, because ${REASONS[reason]}: ${remedy`create it again without that, or with ${option("encrypted", "false")} if it is meant to be plain`}`;
}
