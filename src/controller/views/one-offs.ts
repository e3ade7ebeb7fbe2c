// A container of `docker compose run` lacks its service's alias, so a policy that admits `web` refuses it, and one for `shop/web` doesn't.
// Nobody expects that, and the container is gone before its user asks. So Weft remembers these refusals, and says what to write instead.
import { shellWord } from "../../base/shell-word.ts";
import { command, type Diagnostic, diagnostic, remedy } from "../../diagnostics/diagnostic.ts";
import { PORT_MAX } from "../../net/port-spec.ts";
import { bracketed } from "../../net/text.ts";
import { covers, decide, isMeant, type Peer, type WantedPort } from "../../policy/decide.ts";
import type { Direction } from "../../policy/policies.ts";
import { hasName, type Station } from "../../policy/stations.ts";
import { composeReference } from "../../records/compose-references.ts";
import type { PolicyPorts } from "../../records/policies.ts";
import { shownNetworkName } from "../../records/projects.ts";
import type { Id } from "../../records/records.ts";
import { stationNetwork } from "../plan/policies.ts";
import type { ViewContext } from "../state/context.ts";
import { featureState } from "../state/features.ts";

type Records = Pick<ViewContext, "clock" | "cluster" | "drivers" | "features" | "state">;

/** A connection, as the policies of one of its ends see it. */
export interface Judged {
  readonly networkId: Id;
  readonly direction: Direction;
  readonly subject: Station;
  readonly peer: Pick<Peer, "addresses" | "station">;
  /** Null: any. */
  readonly port: WantedPort | null;
}

/** A job that runs daily keeps the warning alive. */
const KEPT_MS = 25 * 3_600_000;
const KEPT_MAX = 100;

/** By their warnings' phrases, the latest last. */
const refusedOf = featureState(() => new Map<string, Judged & { readonly atMs: number }>());

const lacksAlias = ({ compose, isService, names }: Station): boolean =>
  compose !== undefined && !isService && !hasName(names, compose.composeName);

const withAlias = (station: Station): Station =>
  lacksAlias(station) ? { ...station, names: [...station.names, station.compose!.composeName] } : station;

const wordOf = ({ compose, names }: Station): string => (compose === undefined ? names[0]! : composeReference(compose));

function withPorts(target: string, ports: PolicyPorts | undefined): string {
  if (ports === undefined || (ports.first === 0 && ports.last === PORT_MAX && ports.protocol === "any")) return target;
  const first = Math.max(ports.first, 1);
  const range = first === ports.last ? `${first}` : `${first}-${ports.last}`;
  return `${bracketed(target)}:${range}${ports.protocol === "any" ? "" : `/${ports.protocol}`}`;
}

/** Returns the warning if the policies only refuse the connection because one of its ends lacks its service's alias. */
export function oneOffWarning(context: Records, { networkId, direction, subject, peer, port }: Judged): Diagnostic | null {
  const network = context.state.networks.get(networkId);
  const oneOff = [peer.station, subject].find((one) => one !== null && lacksAlias(one));
  if (network?.policies === undefined || !oneOff) return null;
  const own = stationNetwork(context, network);
  const actual = { ...peer, network: own };
  const now = decide(network.policies, direction, { subject, peer: actual, own }, port);
  if (now.closing.length === 0 || now.allowing !== null) return null;
  const aliased = { ...actual, station: peer.station && withAlias(peer.station) };
  const { allowing } = decide(network.policies, direction, { subject: withAlias(subject), peer: aliased, own }, port);
  const rule = allowing?.[direction]?.find(
    ({ peers, ports }) =>
      (peers.length === 0 || peers.some((one) => isMeant(one, aliased, own))) &&
      (port === null || ports.length === 0 || ports.some((one) => covers(one, port))),
  );
  if (allowing === null || rule === undefined) return null;

  const service = wordOf(oneOff);
  const warn = diagnostic("policy-refuses-run", service);
  const cause = `policy ${allowing.name} allows ${oneOff.compose!.composeName}, which doesn't include its containers of \`docker compose run\``;
  // `weft policy allow` only restricts a client whose server is an address.
  if (direction === "egress" && peer.station !== null) return warn`${cause}: ${remedy`write ${service} in that policy instead`}`;
  const block = rule.peers.find((one) => one.kind === "prefix" && one.except.length === 0 && isMeant(one, aliased, own));
  const other = peer.station === null ? (block?.kind === "prefix" ? block.prefix : peer.addresses[0]!) : wordOf(peer.station);
  const from = direction === "egress" ? wordOf(subject) : other;
  const ports = rule.ports.find((one) => port === null || covers(one, port));
  const to = withPorts(direction === "egress" ? other : wordOf(subject), ports);
  const words = ["--network", shownNetworkName(network), "--from", from, "--to", to].map(shellWord);
  return warn`${cause}: ${remedy`use ${service}, as in ${command(`weft policy allow -y ${words.join(" ")}`)}`}`;
}

/** Call this for a connection that a policy has refused. */
export function noteOneOff(context: Records, judged: Judged): void {
  const warning = oneOffWarning(context, judged);
  if (warning === null) return;
  const refused = refusedOf(context);
  const key = JSON.stringify(warning.phrase);
  refused.delete(key);
  refused.set(key, { ...judged, atMs: Date.parse(context.clock.nowIso()) });
  if (refused.size > KEPT_MAX) refused.delete(refused.keys().next().value!);
}

/** The warnings for recent refusals that the policies would repeat. `name`: only those with an end that has this name. */
export function oneOffWarnings(context: Records, name?: string): Diagnostic[] {
  const sinceMs = Date.parse(context.clock.nowIso()) - KEPT_MS;
  const isWanted = (station: Station | null): boolean =>
    name === undefined || (station !== null && hasName(withAlias(station).names, name));
  return [...refusedOf(context).values()].flatMap((one) =>
    one.atMs > sinceMs && [one.subject, one.peer.station].some(isWanted) ? (oneOffWarning(context, one) ?? []) : [],
  );
}
