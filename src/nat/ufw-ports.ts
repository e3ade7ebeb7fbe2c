// Finds the published ports that ufw closes. Clients of such a port are forwarded, so `ufw allow` doesn't open it, and the rule that does
// sees the sandbox's port instead of the host's.
import { addressRange, parseAddress } from "../net/address.ts";
import { formatRange } from "../net/port-spec.ts";
import { baseChains, follow, type List, linesOf } from "./forwarded-packet.ts";
import type { NatNetwork, Publication } from "./types.ts";

export interface ClosedPort extends Pick<Publication, "interfaceName" | "protocol" | "hostPort"> {
  readonly warning: string;
}

const CHECKED_MAX = 200;
const REPORTED_MAX = 8;

/** Docker, libvirt and VPNs accept all that comes from their own interfaces, which opens nothing to other machines. */
const isForOwnBridge = (line: string): boolean => /^iifname "/.test(line) && !line.includes('oifname "');

export async function closedByUfw(
  networks: readonly NatNetwork[],
  publications: readonly Publication[],
  list: List,
): Promise<ClosedPort[]> {
  if (publications.length === 0) return [];
  const gateways = networks.map(({ interfaceName }) => `"${interfaceName}"`);
  const found = new Map<string, ClosedPort>();
  for (const chain of baseChains(await list("chains"), "forward")) {
    const rules = async (name: string): Promise<string[]> =>
      linesOf(await list(`chain ${chain.table} ${name}`)).filter((line) => name.startsWith("ufw") || !isForOwnBridge(line));
    const [family, ufw] = chain.table.startsWith("ip6 ") ? [6, "ufw6"] : [4, "ufw"];
    if (!(await rules(chain.name)).some((line) => line.includes(`jump ${ufw}-`))) continue;
    const isForOthers = (one: Publication): boolean => one.family === family && addressRange(parseAddress(one.hostAddress)) !== "loopback";
    for (const publication of publications.filter(isForOthers).slice(0, CHECKED_MAX)) {
      const { interfaceName, protocol, hostPort, target, targetPort } = publication;
      const packet = { interfaceName: "", gateways, subnets: [target], out: interfaceName, port: { protocol, number: targetPort } };
      const verdict = await follow(packet, rules, chain.name);
      if (verdict === "accept" || (verdict !== "drop" && !chain.drops)) continue;
      // The administrator has closed it on purpose.
      if ((await follow(packet, rules, `${ufw}-user-forward`)) === "drop") continue;
      const warning = warningOf(publication);
      found.set(warning, { interfaceName, protocol, hostPort, warning });
    }
  }
  return [...found.values()].slice(0, REPORTED_MAX);
}

function warningOf({ interfaceName, protocol, hostPort, targetPort, count }: Publication): string {
  const range = (first: number): string => formatRange({ first, last: first + count - 1 });
  const command = `ufw route allow out on ${interfaceName} to any port ${range(targetPort).replace("-", ":")} proto ${protocol}`;
  return `ufw blocks the published port ${range(hostPort || targetPort)}/${protocol} for other machines: open it to all with \`${command}\``;
}
