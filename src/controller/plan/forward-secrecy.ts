// Names the pairs whose keys are derived from a stored seed, and so have no forward secrecy. Each cause has its own remedy. Peers with
// --sa-file aren't named, because there is none for them.

import { shellWord } from "../../base/shell-word.ts";
import { someOf } from "../../base/text.ts";
import { HANDSHAKE } from "../../cluster/features.ts";
import type { NodeRow } from "../../cluster/rows.ts";
import { command, type Diagnostic, diagnostic, remedy } from "../../diagnostics/diagnostic.ts";
import type { KeyedPeer } from "../../keys/key-service.ts";
import type { ViewContext } from "../state/context.ts";

type SecrecyContext = Pick<ViewContext, "clock" | "cluster" | "keys" | "state">;

/** After a start, a host needs a moment to reach a manager, which then updates its row. */
const SETTLING_MS = 30_000;

interface SeededHost {
  readonly peer: KeyedPeer;
  readonly node: NodeRow;
}

const missing = diagnostic("forward-secrecy-missing");

/** A pair that waits for its first handshake has no key yet, and isn't among them. */
function seededPeers({ keys }: SecrecyContext): KeyedPeer[] {
  return (keys?.peers() ?? []).filter(({ kind, hasForwardSecrecy, since }) => kind === "seed" && !hasForwardSecrecy && since !== null);
}

function hostsAmong({ cluster, state }: SecrecyContext, peers: readonly KeyedPeer[]): SeededHost[] {
  if (peers.length === 0) return [];
  const nodes = new Map(cluster?.otherNodes().map((node) => [node.exchangeKey, node]));
  return peers.flatMap((peer) => {
    const exchangeKey = state.clusterPeers.get(peer.address);
    const node = exchangeKey === undefined ? undefined : nodes.get(exchangeKey);
    return node === undefined ? [] : { peer, node };
  });
}

const hostNames = (hosts: readonly SeededHost[]): string => someOf(hosts.map(({ node }) => node.name).sort());

/** Warns of the pairs that had forward secrecy, and have lost it. */
export function forwardSecrecyWarnings(context: SecrecyContext): Diagnostic[] {
  const fallenBack = seededPeers(context).filter(({ hasFallenBack }) => hasFallenBack);
  const hosts = hostsAmong(context, fallenBack);
  if (hosts.length === 0) return [];
  return [
    diagnostic(
      "forward-secrecy-lost",
    )`encrypted traffic with ${hostNames(hosts)} has lost its forward secrecy, because Weft was downgraded there: ${remedy`upgrade it again. If nobody has downgraded it, check who controls that host and the managers`}`,
  ];
}

/** Names the other pairs without forward secrecy. */
export function forwardSecrecyNotes(context: SecrecyContext): Diagnostic[] {
  const peers = seededPeers(context).filter(({ hasFallenBack }) => !hasFallenBack);
  const staticPeers = peers.filter(({ address }) => !context.state.clusterPeers.has(address));
  const hosts = hostsAmong(context, peers);
  const hostNotes = context.cluster?.isConnected ? olderHostNotes(hosts) : cutOffNotes(context, hosts);
  return [...hostNotes, ...staticPeers.map((peer) => keyFileNote(context, peer))];
}

/** If the peer's row lists the feature, the pair is about to switch. */
function olderHostNotes(hosts: readonly SeededHost[]): Diagnostic[] {
  const older = hosts.filter(({ node }) => !node.features?.includes(HANDSHAKE));
  if (older.length === 0) return [];
  return [
    missing`encrypted traffic with ${hostNames(older)} has no forward secrecy, because Weft is older there: ${remedy`install a newer version there`}`,
  ];
}

/** Without a manager, the rows may be from before an upgrade. */
function cutOffNotes({ clock }: SecrecyContext, hosts: readonly SeededHost[]): Diagnostic[] {
  const settled = hosts.filter(({ peer }) => Date.parse(clock.nowIso()) - Date.parse(peer.since!) >= SETTLING_MS);
  if (settled.length === 0) return [];
  return [
    missing`encrypted traffic with ${hostNames(settled)} has no forward secrecy, and no manager answers to say whether Weft supports it there: ${remedy`start a manager, and install a newer version on hosts with 0.6.0 or earlier`}`,
  ];
}

/** The commands repeat all options: without its names a pair stays down, and without its networks it gets all of them. */
function keyFileNote({ state }: SecrecyContext, peer: KeyedPeer): Diagnostic {
  const { address, transport, vxlanPort, localId, peerId } = peer;
  const option = (name: string, value: string | null | undefined): string => (value ? ` ${name} ${shellWord(value)}` : "");
  const scopes = [...state.peers.values()]
    .filter((record) => record.address === address)
    .map(({ networkId }) => option("--network", networkId && (state.networks.get(networkId)?.name ?? networkId)));
  const keyOptions = [
    " --key-file FILE",
    option("--esp-transport", transport === "udp" ? null : transport),
    option("--local-id", localId),
    option("--peer-id", peerId),
  ].join("");
  const steps = [
    ...scopes.map((scope) => `weft peer rm${scope} ${address}`),
    ...scopes.map((scope, at) => `weft peer add${at === 0 ? keyOptions : ""}${scope} --port ${vxlanPort} ${address}`),
  ];
  const create = command("weft cluster keys new --handshake");
  const replace = steps.flatMap((step, at) => (at === 0 ? [command(step)] : [" and ", command(step)]));
  return missing`encrypted traffic with peer ${address} has no forward secrecy, because the key file was of the old kind: ${remedy`once both hosts are newer than 0.6.0, create a file for the pair with ${create}, and copy it to the peer. Then run ${replace} here, and what this note says there`}`;
}
