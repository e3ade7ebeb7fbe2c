// Finds the published ports that ufw or iptables closes (port-verdict.ts), and the narrowest command that opens each.
//
// If DOCKER-USER drops the clients, as with ufw-docker, the command only returns them from that chain, by the port of the host. So the copy
// of INPUT still decides, with its source limits and bans. `ufw route allow` would skip these, and can only name the container's port.
import { render } from "../base/phrase.ts";
import { command, type Diagnostic, diagnostic, remedy } from "../diagnostics/diagnostic.ts";
import { addressRange, parseAddress } from "../net/address.ts";
import { formatRange } from "../net/port-spec.ts";
import { isIpv6 } from "../net/text.ts";
import type { FilterTable, Variant } from "./iptables.ts";
import { hasUfw, LAST_CHAIN } from "./iptables-rules.ts";
import {
  type Client,
  exempt,
  hasUfwDocker,
  isAdmitted,
  isCertain,
  type Judgement,
  judge,
  namesPort,
  stranger,
  USER_CHAIN,
  type Verdict,
} from "./port-verdict.ts";
import { translates } from "./rules.ts";
import { arriving } from "./shut-port.ts";
import type { Blocked, HostPort, NatNetwork, Publication } from "./types.ts";
import { iptablesChain } from "./walker/from-iptables.ts";
import { UNLESS_UNDERSTOOD, walk } from "./walker/walk.ts";

const CHECKED_MAX = 200;
const REPORTED_MAX = 8;
/** ufw-docker's rules are there, and each `ufw reload` replaces the chain with them. */
const IN_UFW = ", and add that rule to /etc/ufw/after.rules (after6.rules for IPv6), or `ufw reload` removes it";
const AT_BOOT = ", and add that rule to those that the host loads at boot";

/** `uplinks`: the interfaces with a default route. */
export async function closedPorts(
  networks: readonly NatNetwork[],
  publications: readonly Publication[],
  tables: ReadonlyMap<Variant, FilterTable>,
  uplinks: readonly string[] = [],
): Promise<Blocked[]> {
  const gateways = new Set(networks.map(({ interfaceName }) => interfaceName));
  const ownFirst = publications.toSorted((a, b) => Number(a.isOfDocker ?? false) - Number(b.isOfDocker ?? false));
  const judging = [...tables].flatMap(([variant, table]) => {
    // Other firewalls get a warning for the whole network.
    const isKnown = hasUfw(table) || table.has(LAST_CHAIN);
    if (!isKnown && !table.has(USER_CHAIN)) return [];
    const isForOthers = (one: Publication): boolean =>
      one.family === variant.family && addressRange(parseAddress(one.hostAddress)) !== "loopback";
    const ports = ownFirst.filter(isForOthers).slice(0, CHECKED_MAX);
    return ports.map(async (port) => ({ variant, table, isKnown, port, judgement: await judge({ table, port, gateways, uplinks }) }));
  });
  const judged = await Promise.all(judging);
  // A user who limits a port to IPv4 sources wants no IPv6 clients either, and the reverse.
  const keyOf = ({ protocol, hostPort }: Publication, isIpv4: boolean): string => `${protocol} ${hostPort} ${isIpv4}`;
  const limited = new Set(judged.flatMap(({ port, judgement }) => (judgement.isLimited ? keyOf(port, port.family === 4) : [])));
  const found = new Map<string, Blocked>();
  let reported = 0;
  for (const { variant, table, isKnown, port, judgement } of judged) {
    const { verdict, userRule } = judgement;
    const client = { table, port, gateways, uplinks };
    const opened = verdict === "open" ? await openedByChance(client) : null;
    if (opened !== null) found.set(render(opened.phrase), { interfaceNames: [], warning: opened });
    if (userRule === undefined && (verdict === "open" || (!isKnown && verdict !== "denied"))) continue;
    if (verdict === "closed" && limited.has(keyOf(port, port.family !== 4))) continue;
    const warning = warningOf(port, variant, table, judgement, (await isCertain(client)) ? "" : UNLESS_UNDERSTOOD);
    const text = render(warning.phrase);
    if (found.has(text)) continue;
    const isQuiet = verdict === "denied" || ++reported > REPORTED_MAX;
    found.set(text, { interfaceNames: [port.interfaceName], port, warning, ...(isQuiet && { isQuiet }) });
  }
  return [...found.values()];
}

/**
 * With `"iptables": false`, docker-proxy serves the ports of containers, so ufw's rules for the host apply. A port isn't reported if a
 * rule denies it on purpose. IPv6 is left out: Docker relays it for every container without IPv6, whose IPv4 port is open.
 */
export async function closedProxiedPorts(ports: readonly HostPort[], tables: ReadonlyMap<Variant, FilterTable>): Promise<Blocked[]> {
  const table = [...tables].find(([{ family }, one]) => family === 4 && hasUfw(one))?.[1];
  if (table?.get("INPUT")?.policy !== "DROP") return [];
  const isForOthers = ({ hostAddress }: HostPort): boolean =>
    !isIpv6(hostAddress) && addressRange(parseAddress(hostAddress)) !== "loopback";
  const closed: HostPort[] = [];
  for (const port of ports.filter(isForOthers).slice(0, CHECKED_MAX)) {
    const packet = arriving({ to: port.hostAddress, port: port.hostPort, protocol: port.protocol });
    const { verdict, path } = await walk(iptablesChain(table, "INPUT"), packet);
    if (verdict === "drop" && !path.some(({ rule }) => namesPort(rule))) closed.push(port);
  }
  return closed.slice(0, REPORTED_MAX).map((port) => {
    const advice = remedy`open it to all with ${command(`ufw allow ${portsOf(port, port.hostPort)}/${port.protocol}`)}`;
    const object = `${rangeOf(port, port.hostPort)}/${port.protocol}`;
    const warn = diagnostic("firewall-blocks-port", "", { object });
    return { interfaceNames: [], port, warning: warn`ufw blocks the published port ${object} for other machines: ${advice}` };
  });
}

/** `ufw route allow` sees the container's port. Without an address, it opens every published port that leads to a port with that number. */
async function openedByChance(client: Client): Promise<Diagnostic | null> {
  const { table, port } = client;
  const name = `ufw${port.family === 4 ? "" : "6"}-user-forward`;
  const chain = table.get(name);
  if (chain === undefined || port.isOfDocker || !translates(port) || port.hostPort === port.targetPort) return null;
  const rules = chain.rules.filter((rule) => !/--dports? .*-j ACCEPT$/.test(rule) || /(^| )-[sdo] /.test(rule));
  if (rules.length === chain.rules.length) return null;
  const anyone = stranger(client);
  const withoutRoutes = exempt({ ...anyone, table: new Map(table).set(name, { ...chain, rules }) });
  if ((await isAdmitted(withoutRoutes)) || !(await isAdmitted(anyone))) return null;
  const unless = (await isCertain(anyone)) ? "" : ", unless a rule that Weft can't check stops them";
  const object = `${rangeOf(port, port.hostPort)}/${port.protocol}`;
  const warn = diagnostic("firewall-opens-port", "", { object });
  const allow = command(`ufw allow ${portsOf(port, port.hostPort)}/${port.protocol}`);
  return warn`a rule of \`ufw route\` for port ${port.targetPort} also opens the published port ${object} to everyone${unless}: ${remedy`give that rule the address of its container. If you want the port open, run ${allow}`}`;
}

const rangeOf = ({ count }: HostPort, first: number): string => formatRange({ first, last: first + count - 1 });
/** As iptables and ufw write a range. */
export const portsOf = (port: HostPort, first: number): string => rangeOf(port, first).replace("-", ":");
export const programOf = ({ family, backend }: Variant): string =>
  `${family === 4 ? "iptables" : "ip6tables"}${backend === "legacy" ? "-legacy" : ""}`;

/** These change when a network is recreated, and when the front door starts or stops serving a cluster. */
const CHANGING_INTERFACE = /^((br|ov)-[0-9a-f]{12}|br-weft-doors|weft_ingress)$/;

/** Matches only this port's clients in FORWARD. */
export function matchOf(port: Publication): string {
  const { protocol, interfaceName, hostAddress } = port;
  if (!translates(port)) return `-d ${port.target} -p ${protocol} --dport ${portsOf(port, port.targetPort)}`;
  const out = /^[\w.-]+$/.test(interfaceName) && !CHANGING_INTERFACE.test(interfaceName) ? `-o ${interfaceName} ` : "";
  const address = ["0.0.0.0", "::"].includes(hostAddress) ? "" : ` --ctorigdst ${hostAddress}`;
  return `${out}-p ${protocol} -m conntrack --ctstate DNAT${address} --ctorigdstport ${portsOf(port, port.hostPort)}`;
}

/** Opens the port to all. */
function opening(port: Publication, variant: Variant, table: FilterTable, verdict: Verdict): string {
  const { protocol, hostPort, target, targetPort } = port;
  const isByInput = verdict === "closed" && translates(port) && table.has(LAST_CHAIN);
  if (hasUfw(table) && verdict !== "early")
    return isByInput
      ? `ufw allow ${portsOf(port, hostPort)}/${protocol}`
      : `ufw route allow to ${target} port ${portsOf(port, targetPort)} proto ${protocol}`;
  return `${programOf(variant)} -I ${isByInput ? `INPUT -p ${protocol} --dport ${portsOf(port, hostPort)}` : `FORWARD ${matchOf(port)}`} -j ACCEPT`;
}

/** Takes the port's clients past this rule of DOCKER-USER. */
export function exemption(port: Publication, variant: Variant, table: FilterTable, userRule: number): string {
  const rule = `${matchOf(port)} -j RETURN`;
  if (!hasUfwDocker(table)) return `${programOf(variant)} -I ${USER_CHAIN} ${userRule} ${rule}`;
  const six = variant.family === 4 ? "" : "6";
  return `sed -i '/^-A ${USER_CHAIN} -j ufw${six}-user-forward/a -A ${USER_CHAIN} ${rule}' /etc/ufw/after${six}.rules && ufw reload`;
}

function warningOf(port: Publication, variant: Variant, table: FilterTable, { verdict, userRule }: Judgement, unless: string): Diagnostic {
  const object = `${rangeOf(port, port.hostPort || port.targetPort)}/${port.protocol}`;
  const warn = diagnostic("firewall-blocks-port", "", { object });
  const what = `the published port ${object}`;
  const firewall = hasUfw(table) && verdict !== "early" ? "ufw" : "another firewall";
  if (verdict === "denied") return warn`a firewall rule on this host denies ${what}${unless}: ${remedy`remove that rule`}`;
  const steps = [
    ...(userRule === undefined ? [] : [exemption(port, variant, table, userRule)]),
    ...(verdict === "open" ? [] : [opening(port, variant, table, verdict)]),
  ];
  const more = steps.some((step) => step.startsWith("ip")) ? (hasUfwDocker(table) ? IN_UFW : AT_BOOT) : "";
  const line = command(steps.join(" && "));
  const by = userRule === undefined ? firewall : hasUfwDocker(table) ? "ufw-docker" : `the chain ${USER_CHAIN}`;
  const advice = verdict === "open" ? remedy`exempt it with ${line}${more}` : remedy`open it to all with ${line}${more}`;
  return warn`${by} blocks ${what} for ${by === "ufw-docker" && verdict === "open" ? "public addresses" : "other machines"}${unless}: ${advice}`;
}
