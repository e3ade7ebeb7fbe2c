// The targets of a grant's --to: the names and TCP ports that its holder may connect to.
//
// They are part of the grant's line, so they last as long as it does, whatever happens to the network and its policies. Each session gets
// them as its sandbox's allowlist, which the engine enforces. The forwarder checks them too, so that it can say why it refuses.
import { invalidArgument } from "../base/errors.ts";
import { type Name, type PortsOf, withoutNetwork } from "./protocol.ts";

const PORT_MAX = 65_535;
const LABEL = "[a-z0-9_](?:[a-z0-9_-]{0,61}[a-z0-9_])?";
/** The first character can't start an option, and a name that ends with a number is an address or a port. */
const TARGET = new RegExp(`^(?=[a-z0-9])((?:${LABEL}\\.)*(?!\\d+(?::|$))${LABEL})(?::(\\d+)(?:-(\\d+))?(?:/tcp)?)?$`);
const ADDRESS = /^(\d+\.){3}\d|^\[|::/;

/** Reads NAME, NAME:PORT or NAME:FIRST-LAST. Throws INVALID_ARGUMENT. */
export function parseTarget(given: string): PortsOf {
  const refuse = (why: string): Error => invalidArgument(`invalid --to ${JSON.stringify(given)}: ${why}`);
  const text = given.toLowerCase();
  if (/\/(udp|sctp)$/.test(text)) throw refuse("only TCP can be forwarded: name a TCP port, as in db:5432");
  const [, name, from, to = from] = TARGET.exec(text) ?? [];
  if (name === undefined && ADDRESS.test(text)) throw refuse("a grant only reaches names: use the name of a sandbox or service");
  if (name === undefined) throw refuse("write NAME:PORT, NAME:FIRST-LAST, or NAME for all ports, as in db:5432");
  const [first, last] = [Number(from ?? 1), Number(to ?? PORT_MAX)];
  if (first < 1 || last > PORT_MAX || last < first) throw refuse(`use a port from 1 to ${PORT_MAX}, or a range such as 8000-8010`);
  return { name, first, last };
}

/** Returns a target with all ports. */
export const allPortsOf = (name: string): PortsOf => ({ name: name.toLowerCase(), first: 1, last: PORT_MAX });

const rangeText = ({ first, last }: PortsOf): string => (first === last ? `${first}` : `${first}-${last}`);

/** Returns the text that `parseTarget` reads. */
export const portsText = (target: PortsOf): string =>
  target.first === 1 && target.last === PORT_MAX ? target.name : `${target.name}:${rangeText(target)}`;

/** Returns the targets that apply on one of a grant's networks, without its name: db applies on all, and db.shop only on shop. */
export function targetsOn(network: string, targets: readonly PortsOf[], networks: readonly string[]): PortsOf[] {
  return targets.flatMap((target) => {
    const [named] = networks.filter((one) => withoutNetwork(target.name, one) !== target.name).sort((a, b) => b.length - a.length);
    if (named === undefined) return target;
    return named === network ? { ...target, name: withoutNetwork(target.name, network) } : [];
  });
}

/** Returns the target as a word of `--egress`. Without the zone, db would also allow db.backup. */
export const egressWord = (target: PortsOf, zone: string): string => `${target.name}.${zone}:${rangeText(target)}/tcp`;

/** Reports whether a target allows the port. `name`: without the network's. */
export const isGranted = (targets: readonly PortsOf[], name: string, port: number): boolean =>
  targets.some((one) => one.name === name.toLowerCase() && one.first <= port && port <= one.last);

/** Returns the service or else a sandbox that has the name, which is in lower case. */
export const holderOf = (names: readonly Name[], wanted: string): Name | undefined =>
  names.find(({ name, aliases }) => [name, ...aliases].some((one) => one.toLowerCase() === wanted));

/** Returns what the holder may see of the network: the targets that exist, under the grant's names and with the grant's ports. */
export function visibleNames(names: readonly Name[], targets: readonly PortsOf[] | undefined): readonly Name[] {
  if (targets === undefined) return names;
  return [...new Set(targets.map(({ name }) => name))].flatMap((name): Name[] => {
    const holder = holderOf(names, name);
    if (holder === undefined) return [];
    const own = targets.filter((one) => one.name === name);
    const single = own.flatMap(({ first, last }) => (first === last ? first : []));
    const ports = [...new Set([...single, ...holder.ports.filter((port) => isGranted(own, name, port))])].sort((a, b) => a - b);
    const httpPort = isGranted(own, name, holder.httpPort) ? holder.httpPort : (ports[0] ?? own[0]!.first);
    return [{ name, aliases: [], isService: holder.isService, memberOf: "", ports, httpPort }];
  });
}
