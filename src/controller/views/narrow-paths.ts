// Reports the peers whose paths lose large encrypted packets, as the key service's probes have found (src/keys/paths/mtu-probes.ts).
import { MTU_MIN_IPV6 } from "../../../wasm/shared/limits.ts";
import { someOf } from "../../base/text.ts";
import { type Diagnostic, diagnostic, remedy } from "../../diagnostics/diagnostic.ts";
import type { KeyedPeer } from "../../keys/key-service.ts";
import { vtepAddress } from "../plan/other-hosts.ts";
import type { ViewContext } from "../state/context.ts";

type NarrowContext = Pick<ViewContext, "cluster" | "keys" | "underlay">;

/** Null: the peer's packets haven't shrunk, or a warning says more. */
const shrunkBytesOf = ({ mtu }: KeyedPeer): number | null =>
  mtu?.kind === "known" && mtu.isShrunk && !mtu.losesIpv6 ? mtu.mtuBytes : null;

/** Hosts of the cluster by their names, and static peers by their addresses. */
function namesOf(context: NarrowContext, peers: readonly KeyedPeer[]): string {
  const names = new Map((context.cluster?.otherNodes() ?? []).map((node) => [vtepAddress(context, node, true), node.name]));
  return someOf(peers.map(({ address }) => names.get(address) ?? address).sort());
}

/** One sentence for each MTU, because a narrow link of this host affects all its peers. */
export function narrowPathNotes(context: NarrowContext): Diagnostic[] {
  return [...Map.groupBy(context.keys?.peers() ?? [], shrunkBytesOf)].flatMap(([mtuBytes, peers]) => {
    if (mtuBytes === null) return [];
    const note = diagnostic("path-narrow");
    return note`large packets are lost on the path to ${namesOf(context, peers)}, so encrypted traffic has an MTU of ${mtuBytes}`;
  });
}

export function narrowPathWarnings(context: NarrowContext): Diagnostic[] {
  const peers = (context.keys?.peers() ?? []).filter(({ mtu }) => mtu?.kind === "known" && mtu.losesIpv6);
  if (peers.length === 0) return [];
  const warning = diagnostic("path-too-narrow");
  return [
    warning`large IPv6 packets to ${namesOf(context, peers)} are lost, because the path leaves less than the ${MTU_MIN_IPV6} bytes that IPv6 needs: ${remedy`raise the MTU on the path, or use IPv4`}`,
  ];
}
