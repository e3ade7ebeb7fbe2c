// Which path a host's encrypted traffic takes to others, and how users see it.
import { ESP_UDP_PORT } from "../../wasm/shared/protocol.ts";
import { someOf } from "../base/text.ts";
import { command, type Diagnostic, diagnostic, type Phrase, remedy } from "../diagnostics/diagnostic.ts";
import type { TcpCause } from "../net/stream-address.ts";

export type HostPath =
  /** `roundTripMs`: null if nothing has come back on this path yet. `overTcp`: it leaves this host by the TCP fallback, for `tcpCause`. */
  | {
      readonly kind: "direct";
      readonly roundTripMs: number | null;
      readonly overTcp?: true;
      readonly tcpCause?: TcpCause;
      readonly proxy?: string;
    }
  /** `by`: the name of the relaying host. `reason`: why the traffic isn't sent directly. */
  | { readonly kind: "relayed"; readonly by: string; readonly roundTripMs: number | null; readonly reason: string; readonly overTcp?: true }
  /** `shut`: the side where UDP seems to be blocked, if that is the reason. */
  | {
      readonly kind: "none";
      readonly reason: string;
      readonly shut?: "here" | "there";
      readonly lacksDisk?: true;
      readonly proxy?: string;
    };

/** Reports whether the path is known to lead to the host. */
export const leads = (path: HostPath | undefined): path is Exclude<HostPath, { readonly kind: "none" }> =>
  path?.kind === "relayed" || (path?.kind === "direct" && path.roundTripMs !== null);

const TCP_REASONS: Readonly<Record<TcpCause, string>> = {
  narrow: "UDP loses large packets",
  blocked: `UDP port ${ESP_UDP_PORT} is blocked`,
  untested: "UDP hasn't answered yet",
  unheard: "no UDP arrives from there, as behind a firewall or an HTTP proxy",
  recovering: "UDP has only just begun to answer again. Weft returns to it once it has been steady for long enough",
};

/** Returns why a direct path uses TCP. Empty: it doesn't. */
export function tcpReason({ tcpCause, proxy }: { readonly tcpCause?: TcpCause | undefined; readonly proxy?: string | undefined }): string {
  if (tcpCause === undefined) return "";
  const isUdpSilent = tcpCause === "blocked" || tcpCause === "untested";
  return proxy !== undefined && isUdpSilent ? `this host goes through the proxy ${proxy}` : TCP_REASONS[tcpCause];
}

/** Returns the path of a host that needs this HTTP proxy for it. */
export const throughProxy = (path: HostPath, proxy: string): HostPath =>
  path.kind === "relayed" ? { ...path, reason: `this host reaches the relay through the proxy ${proxy}` } : { ...path, proxy };

/** A daemon only has keys after it has stored the number of its start. */
export const LACKS_DISK = { kind: "none", reason: "it can't write to its disk", lacksDisk: true } as const;

export interface HostWithPath {
  readonly name: string;
  readonly path: HostPath;
}

type Reasoned = Exclude<HostPath, { readonly kind: "direct" }>;
type NoPath = Extract<Reasoned, { kind: "none" }>;

/** Returns which hosts no encrypted traffic reaches, with the remedy. One sentence for each reason. */
export const pathWarnings = (hosts: readonly HostWithPath[]): Diagnostic[] =>
  byReason(hosts, "none").map((all) => {
    const noPath = diagnostic("no-encrypted-path", all[0].name);
    return noPath`encrypted networks can't reach ${namesOf(all)} (${all[0].path.reason}): ${remedyOf(all[0].path)}`;
  });

function remedyOf({ lacksDisk, shut, proxy }: NoPath): Phrase {
  if (lacksDisk) return remedy`free some space there, or mount its disk writable`;
  if (shut !== undefined && proxy !== undefined)
    return remedy`check that the proxy ${proxy} connects this host to a manager, and run ${command("weft status")} on the other host`;
  if (shut !== undefined)
    return remedy`allow UDP port 4500 ${shut === "here" ? "through the firewall in front of this host" : "there"}, in both directions, unless ${command("weft status")} on the other host names another cause`;
  return remedy`promote a host that both can reach with ${command("weft node promote")}, or set relay.mbit on it`;
}

/** Returns which hosts are reached through relays. That needs no action. One sentence for each reason. */
export const pathNotes = (hosts: readonly HostWithPath[]): Diagnostic[] =>
  byReason(hosts, "relayed").map((all) => {
    const relays = [...new Set(all.map(({ path }) => path.by))].sort();
    const trafficRelayed = diagnostic("traffic-relayed", all[0].name);
    return trafficRelayed`encrypted traffic with ${namesOf(all)} is relayed by ${relays.join(" and ")} (${all[0].path.reason})`;
  });

export const namesOf = (hosts: readonly { readonly name: string }[]): string => someOf(hosts.map(({ name }) => name));

type Reached<K> = HostWithPath & { readonly path: Extract<Reasoned, { kind: K }> };

/** The hosts with paths of this kind, grouped with others for the same reason. */
function byReason<K extends Reasoned["kind"]>(hosts: readonly HostWithPath[], kind: K): [Reached<K>, ...Reached<K>[]][] {
  const groups = new Map<string, [Reached<K>, ...Reached<K>[]]>();
  for (const host of hosts as readonly Reached<K>[]) {
    if (host.path.kind !== kind) continue;
    const group = groups.get(host.path.reason);
    if (group === undefined) groups.set(host.path.reason, [host]);
    else group.push(host);
  }
  return [...groups.values()];
}
