// Judges whether iptables' chain FORWARD, including Weft's own chains, lets the clients of a published port pass. A port counts as open if
// it was opened for some clients.
import { isPrivateAddress } from "../net/address.ts";
import { containsPrefix, tryParsePrefix } from "../net/prefix.ts";
import { bareAddress } from "../net/text.ts";
import { INPUT_CHAIN, WIDENED } from "./input-mirror.ts";
import type { FilterTable } from "./iptables.ts";
import { LAST_CHAIN } from "./iptables-rules.ts";
import { rulesIn } from "./iptables-syntax.ts";
import { translates } from "./rules.ts";
import type { Publication } from "./types.ts";
import { iptablesChain } from "./walker/from-iptables.ts";
import { addressIs, firstPacket, GATEWAY_NAME, interfaceIs, type Match, matches, numberIs, oneOf, type Packet } from "./walker/packet.ts";
import type { Condition, Rule } from "./walker/rule.ts";
import { type Assumption, isNotUnderstood, type Outcome, type Path, type Step, walk } from "./walker/walk.ts";

export const USER_CHAIN = "DOCKER-USER";
/** A rule for more ports than this isn't about one of them. ufw-docker has one for 0:32767. */
const NAMED_PORTS_MAX = 1024;

/**
 * "denied": a rule closes it on purpose. "closed": no rule opens it. "unchecked": a rule of INPUT closes it, whose conditions Weft can't
 * check. "early": a rule drops the packet before the copy of INPUT sees it.
 */
export type Verdict = "open" | "denied" | "closed" | "unchecked" | "early";

export interface Client {
  readonly table: FilterTable;
  readonly port: Publication;
  readonly gateways: ReadonlySet<string>;
  /** The interfaces with a default route. */
  readonly uplinks: readonly string[];
  /** The client is in none of these prefixes. */
  readonly outside?: readonly string[];
}

export interface Judgement {
  /** Without `userRule`. */
  readonly verdict: Verdict;
  /** The number of a rule in DOCKER-USER that drops the packet, although it isn't about this port. */
  readonly userRule?: number;
  /** A rule for this port opens it to certain sources. */
  readonly isLimited?: true;
}

/** Reports whether DOCKER-USER has the rules of github.com/chaifeng/ufw-docker. */
export const hasUfwDocker = (table: FilterTable): boolean =>
  rulesIn(table.get(USER_CHAIN)).some(({ target }) => /^ufw6?-docker-logging-deny$/.test(target));

export async function judge(client: Client): Promise<Judgement> {
  const outcome = await follow(client);
  const verdict = verdictOf(client, outcome);
  const { path } = outcome;
  const step = path.find(({ chain }) => chain === USER_CHAIN);
  if (verdict === "open" && path.some(({ rule }) => namesPort(rule) && sourceOf(rule) !== undefined)) return { verdict, isLimited: true };
  if (verdict === "open" || step === undefined) return { verdict };
  // That chain is there to close Docker's `ports:`.
  if (client.port.isOfDocker || path.some(({ chain, rule }) => isOfUfwRoute(chain) || isAboutPort(rule))) return { verdict: "denied" };
  const behind = async (outside: readonly string[]): Promise<Verdict> => verdictOf(client, await follow({ ...exempt(client), outside }));
  const earlier = (await iptablesChain(client.table, "FORWARD").rules(USER_CHAIN)).slice(0, step.at);
  const spared = earlier.flatMap((rule) => (rule.action === "return" ? (sourceOf(rule) ?? []) : []));
  const ofAll = await behind([]);
  // It may only be meant for the clients that the chain lets pass.
  if (ofAll === "denied" || (ofAll === "open" && (await behind(spared)) !== "open")) return { verdict: ofAll };
  return { verdict: ofAll, userRule: step.at + 1 };
}

/** The same client, as if DOCKER-USER had returned it. */
export const exempt = (client: Client): Client => ({ ...client, table: new Map(client.table).set(USER_CHAIN, { policy: "-", rules: [] }) });

/** A client whose address no rule names. */
export const stranger = (client: Client): Client => ({ ...client, outside: [client.port.family === 4 ? "0.0.0.0/0" : "::/0"] });

export const isAdmitted = async (client: Client): Promise<boolean> => (await follow(client)).verdict !== "drop";

/** Reports whether the verdict is the same, whatever the rules do that Weft doesn't understand. */
export const isCertain = async (client: Client): Promise<boolean> => (await follow(client, true)).verdict !== "unknown";

const isOfUfwRoute = (chain: string): boolean => /^ufw6?-user-forward$/.test(chain);
const isCopy = (chain: string): boolean => chain === INPUT_CHAIN || /^WEFT-\d/.test(chain);
const isPort = ({ field, isNegated }: Condition): boolean => (field === "port" || field === "originalPort") && !isNegated;
export const namesPort = ({ conditions, target }: Rule): boolean => target !== INPUT_CHAIN && conditions.some(isPort);
const sourceOf = ({ conditions }: Rule): string | undefined =>
  conditions.find((one) => one.field === "source" && !one.isNegated)?.values[0];

function isFewPorts(range: string): boolean {
  const [first = 0, last = first] = range.split("-").map(Number);
  return last - first < NAMED_PORTS_MAX;
}

/** Reports whether the rule is about certain ports, rather than about a wide range. */
export const namesFewPorts = (rule: Rule): boolean =>
  namesPort(rule) && rule.conditions.some((one) => isPort(one) && one.values.every(isFewPorts));

const isAboutPort = ({ conditions }: Rule): boolean =>
  conditions.some((one) =>
    isPort(one) ? one.values.every(isFewPorts) : one.field === "out" && !one.isNegated && !one.values[0]!.endsWith("*"),
  );

function verdictOf({ table }: Client, { verdict, path }: Outcome): Verdict {
  if (verdict !== "drop") return "open";
  if (path.length === 0) return "closed";
  const { chain, at, rule } = path.at(-1)!;
  if (table.get(chain)!.rules[at]!.includes(WIDENED)) return "unchecked";
  if (isCopy(chain)) return namesPort(rule) ? "denied" : "closed";
  if (rule.conditions.length > 0 || isOfUfwRoute(chain)) return "denied";
  return path[0]!.at < table.get("FORWARD")!.rules.indexOf(`-j ${LAST_CHAIN}`) ? "early" : "closed";
}

/** `isStrict`: nothing is assumed about rules that Weft doesn't understand. */
function follow(client: Client, isStrict = false): Promise<Outcome> {
  const assume: Assumption = (step, jumps) => (isStrict && isNotUnderstood(step) ? null : isForClients(client, step, jumps));
  return walk(iptablesChain(client.table, "FORWARD"), packetOf(client), assume);
}

/** Decides about a rule that depends on the client. It counts if it opens the port for some, but not if it only bans some. */
function isForClients({ table, uplinks }: Client, step: Step, jumps: Path): Match {
  const { chain, rule } = step;
  const path = [...jumps, step];
  const isInUser = path.some((one) => one.chain === USER_CHAIN);
  const isFromUplink = (one: Condition): boolean => uplinks.length > 0 && uplinks.every((name) => matches({ in: interfaceIs(name) }, one));
  const undecided = step.undecided.filter((one) => !(isInUser && isFromUplink(one)));
  if (undecided.length === 0) return rule.action !== "unknown";
  const isChosen = isInUser && choosesClients(table, rule, undecided);
  // Docker, libvirt and VPNs accept all that comes from their own interfaces, which opens nothing to other machines.
  const counts = path.some((one) => namesPort(one.rule)) || chain.includes("ufw") || rule.target === INPUT_CHAIN;
  if (rule.action === "accept") return counts || isChosen;
  if (rule.action === "return") return isChosen && chain === USER_CHAIN;
  return counts && (rule.action === "jump" || rule.action === "goto") ? null : false;
}

/** Reports whether the rule picks clients for this port, or from the internet. Rules for private sources are usually for containers. */
function choosesClients(table: FilterTable, rule: Rule, undecided: readonly Condition[]): boolean {
  if (namesPort(rule)) return isAboutPort(rule);
  if (undecided.some(({ field }) => field === "in")) return false;
  const source = sourceOf(rule);
  if (source?.includes("/")) return !hasUfwDocker(table) && !isPrivateAddress(bareAddress(source));
  // A range of addresses, or something like a set or a country.
  return source !== undefined || undecided.some(({ field }) => field === null);
}

function isWithin(inner: string, outer: string): boolean {
  const small = tryParsePrefix(inner);
  const large = tryParsePrefix(outer);
  return Boolean(small && large && containsPrefix(large, small));
}

function packetOf({ port, gateways, outside = [] }: Client): Packet {
  const originalAddress = translates(port) ? port.hostAddress : port.target;
  return {
    ...firstPacket(port.family, port.protocol),
    ...(translates(port) && { state: oneOf("new", "dnat") }),
    ...(!["0.0.0.0", "::"].includes(originalAddress) && { originalDestination: addressIs(originalAddress) }),
    in: (name) => (name === "lo" || gateways.has(name) || GATEWAY_NAME.test(name) ? false : null),
    out: interfaceIs(port.interfaceName),
    source: (value) => (outside.some((prefix) => isWithin(value, prefix)) ? false : null),
    destination: addressIs(port.target),
    destinationType: oneOf("unicast"),
    port: numberIs(port.targetPort),
    eitherPort: (value) => numberIs(port.targetPort)(value) || null,
    originalPort: numberIs(translates(port) ? port.hostPort : port.targetPort),
  };
}
