// firewalld with `StrictForwardPorts=yes` (from version 2.3) rejects every connection whose destination was translated, unless one of its
// own forward ports has that port number. Docker's `ports:` are meant to be closed then, so only Weft's own ports get a warning.
import { command, type Diagnostic, diagnostic, remedy } from "../diagnostics/diagnostic.ts";
import { addressRange, parseAddress } from "../net/address.ts";
import { formatPorts, formatRange } from "../net/port-spec.ts";
import { translates } from "./rules.ts";
import type { Blocked, Publication } from "./types.ts";
import type { List } from "./walker/firewalls.ts";

const CHAIN = "chain inet firewalld filter_FORWARD_dnat";
const REPORTED_MAX = 8;

/** Reports whether firewalld runs with that setting. */
export const isStrictFirewalld = async (list: List): Promise<boolean> => (await list(CHAIN)) !== "";

/** The ports that this setting closes to other machines. Empty without it. */
export async function strictlyClosed(publications: readonly Publication[], list: List): Promise<Blocked[]> {
  const listing = publications.length === 0 ? "" : await list(CHAIN);
  if (listing === "") return [];
  // firewalld's rules name neither the protocol nor the family. Older versions of nft print their ports in hex.
  const open = Array.from(
    listing.matchAll(/ct original proto-dst (\w+)(?: \[invalid type\])?(?:-(\w+))? .*accept/g),
    ([, first, last = first]) => ({
      first: Number(first),
      last: Number(last),
    }),
  );
  const isClosed = (one: Publication): boolean =>
    !one.isOfDocker &&
    translates(one) &&
    addressRange(parseAddress(one.hostAddress)) !== "loopback" &&
    !open.some(({ first, last }) => first <= one.hostPort && one.hostPort + one.count - 1 <= last);
  const found = new Map<string, Blocked>();
  for (const port of publications.filter(isClosed).sort((a, b) => a.family - b.family)) {
    const key = `${port.protocol} ${port.hostPort}`;
    if (!found.has(key)) found.set(key, { interfaceNames: [port.interfaceName], port, warning: warningOf(port) });
  }
  return [...found.values()].slice(0, REPORTED_MAX);
}

/** The command that opens the port. Its address doesn't matter, because Docker or Weft translates first. */
export function forwardPortCommand({ protocol, hostPort, target, targetPort, count }: Publication): string {
  const range = (first: number): string => formatRange({ first, last: first + count - 1 });
  const option = `--add-forward-port=port=${range(hostPort)}:proto=${protocol}:toport=${range(targetPort)}:toaddr=${target}`;
  return `firewall-cmd ${option} && firewall-cmd --permanent ${option}`;
}

function warningOf(port: Publication): Diagnostic {
  const advice = remedy`open it to other machines with ${command(forwardPortCommand(port))}`;
  const object = formatPorts({ protocol: port.protocol, first: port.hostPort, last: port.hostPort + port.count - 1 });
  const warn = diagnostic("firewall-blocks-port", "", { object });
  return warn`firewalld blocks the published port ${object} because of StrictForwardPorts: ${advice}`;
}
