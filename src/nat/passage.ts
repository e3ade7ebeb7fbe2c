// Follows one client of a published port through the firewalls of forecast.ts.
//
// Rules that Weft can't decide count if they open this port, or choose clients in DOCKER-USER. Others don't, whatever they do: those that
// drop are usually bans, and those that accept are for the traffic of other programs, such as a VPN's marked packets.
import type { Caller } from "./callers.ts";
import { type PlannedPort, publicationOf } from "./forecast.ts";
import { namesFewPorts, namesPort, USER_CHAIN } from "./port-verdict.ts";
import { arriving } from "./shut-port.ts";
import { addressIs, firstPacket, interfaceIs, type Match, matches, numberIs, oneOf, type Packet } from "./walker/packet.ts";
import type { BaseChain } from "./walker/rule.ts";
import { type Assumption, type Path, type Step, walk } from "./walker/walk.ts";

/** Where a client is dropped. */
export interface Stop {
  readonly chain: BaseChain;
  /** Empty: by the chain's policy. */
  readonly path: Path;
}

function packetOf(port: PlannedPort, { interfaceName, source, destination }: Caller): Packet {
  const { way, family, protocol, hostPort, targetPort } = port;
  const client: Packet = { in: interfaceIs(interfaceName), source: source === null ? (value) => value.endsWith("/0") : addressIs(source) };
  if (way.kind === "socket") return { ...arriving({ to: destination, port: hostPort, protocol }), ...client };
  return {
    ...firstPacket(family, protocol),
    ...client,
    state: oneOf("new", "dnat"),
    out: interfaceIs(way.interfaceName),
    originalDestination: addressIs(destination),
    originalPort: numberIs(hostPort),
    destination: addressIs(publicationOf(port, way).target),
    destinationType: oneOf("unicast"),
    port: numberIs(targetPort),
    eitherPort: numberIs(targetPort),
  };
}

function opensPort(step: Step, jumps: Path): Match {
  const { action } = step.rule;
  const isForPort = [...jumps, step].some(({ rule }) => namesPort(rule));
  if (action === "jump" || action === "goto") return isForPort ? null : false;
  if (action !== "accept" && action !== "return") return false;
  const isOfSet = step.undecided.every(({ field, values }) => field === null || values.some((one) => one.startsWith("@")));
  return isForPort || (step.chain === USER_CHAIN && isOfSet);
}

async function firstStop(chains: readonly BaseChain[], packet: Packet, assume: Assumption): Promise<Stop | null> {
  for (const chain of chains) {
    const { verdict, path } = await walk(chain, packet, assume);
    if (verdict === "drop") return { chain, path };
  }
  return null;
}

/** Null: the client reaches the port. */
export const stopOf = (chains: readonly BaseChain[], port: PlannedPort, caller: Caller): Promise<Stop | null> =>
  firstStop(chains, packetOf(port, caller), opensPort);

/** Reports whether the client is stopped on purpose: a rule denies this very port, or opens it to other clients only. */
export async function isDeliberate({ chain, path }: Stop, port: PlannedPort, caller: Caller): Promise<boolean> {
  // A jump doesn't count: ufw has some for Samba's ports, which only keep them out of its log.
  if (path.length > 0 && namesFewPorts(path.at(-1)!.rule)) return true;
  const packet = packetOf(port, caller);
  const { source: _, ...rest } = packet;
  const anyone: Packet = { ...rest, in: (name) => (name === "lo" ? false : null) };
  const assume: Assumption = (step, jumps) => {
    const results = step.undecided.map((one) => matches(packet, one));
    if (step.rule.action !== "unknown" && results.every((one) => one === true)) return true;
    return results.includes(false) && !namesPort(step.rule) ? false : opensPort(step, jumps);
  };
  return (await firstStop([chain], anyone, assume)) === null;
}
