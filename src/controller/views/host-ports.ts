// What inbound rules mean for clients of published ports. Some would arrive with this host's address. The sandbox couldn't tell them from
// the host's programs, so the host refuses them, even if the rules allow them (nat/guards.ts, nat/docker-proxy.ts).
import { isIpv6 } from "../../net/text.ts";
import type { EndpointRecord, NetworkRecord, PublishedPort, SandboxRecord } from "../../records/records.ts";
import { isGuarded } from "../plan/allowlists.ts";
import { viewEndpoints } from "../plan/endpoints.ts";
import { exitOf, restrictionsAt } from "../plan/exits.ts";
import { publicationsOf, publishTargets, translationOf } from "../plan/publications.ts";
import type { ViewContext } from "../state/context.ts";
import type { ExplainedStep } from "../types.ts";
import { isHostAddress, pathTo } from "./paths.ts";

type Records = Pick<ViewContext, "attached" | "drivers" | "state">;
/** Null: any port will do. */
export type Port = { readonly protocol: string; readonly number: number } | null;

/** Reports whether `port` is one of these, which begin at `first` on the host or in the sandbox. */
export const covers = ({ protocol, count }: PublishedPort, first: number, port: Port): boolean =>
  port === null || (protocol === port.protocol && first <= port.number && port.number < first + count);

function refusal(context: Records, sandbox: SandboxRecord, why: string): ExplainedStep {
  const [rule] = viewEndpoints(context, sandbox).flatMap((view) => restrictionsAt(context, sandbox, view, "ingress"));
  return { sandbox: sandbox.name, direction: "ingress", by: `${rule}, because ${why}`, isAllowed: false };
}

/**
 * For a client on `network` that connects to `address`, which may be this host's. `judge` returns the decisions of the server's endpoint
 * about the client, for clients that keep their address.
 */
export function throughHostPort(
  context: Records,
  { network, address, port }: { readonly network: NetworkRecord; readonly address: string; readonly port: Port },
  judge: (endpoint: EndpointRecord, number: number) => readonly ExplainedStep[],
): readonly ExplainedStep[] {
  if (port === null || !isHostAddress(context, network, address)) return [];
  const isCalled = (one: PublishedPort): boolean =>
    covers(one, one.hostPort, port) && [null, address, isIpv6(address) ? "::" : "0.0.0.0"].includes(one.hostAddress);
  const server = [...context.state.sandboxes.values()].find(({ ports }) => ports.some(isCalled));
  if (server === undefined || !isGuarded(context, server)) return [];
  const published = server.ports.find(isCalled)!;
  const target = published.isProxied ? undefined : exitOf(context, server, isIpv6(address) ? 6 : 4)?.own;
  const isHidden = target === undefined || (target.network.id === network.id && !translationOf(context, network)?.keepsCallers);
  return isHidden
    ? [refusal(context, server, "the host's port hides the client's address")]
    : judge(target.endpoint, published.port + port.number - published.hostPort);
}

/** For a client outside, at `address`. `port`: the server's own. */
export function throughRelay(
  context: Records,
  network: NetworkRecord,
  server: SandboxRecord,
  address: string,
  port: Port,
): ExplainedStep[] {
  const ports = server.ports.filter((one) => covers(one, one.port, port));
  if (ports.length === 0 || !isGuarded(context, server) || isHostAddress(context, network, address)) return [];
  if (pathTo(context, server, address)?.isDefault === false) return [];
  const family = isIpv6(address) ? 6 : 4;
  const isTranslated = publicationsOf(ports, publishTargets(context, server)).some((one) => one.family === family);
  return isTranslated ? [] : [refusal(context, server, `its ports are closed to IPv${family} clients that need a relay`)];
}
