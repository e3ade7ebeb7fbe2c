// `weft daemon --release-port`: takes single published ports out of the rules that a stopped daemon has left. These rules come before
// Docker's, so a container that has moved to the bridge meanwhile would get no clients. All other rules stay, because they still protect
// and connect the remaining containers.
import { forbidden } from "../base/errors.ts";
import { HostClaim } from "../nat/claim.ts";
import { Nft } from "../nat/nft.ts";
import { prefixed, TABLE } from "../nat/table.ts";
import { canonicalAddress } from "../net/address.ts";
import { type PortSpec, parsePortSpec } from "../net/port-spec.ts";
import type { Native } from "../ports/native.ts";

/** The maps of nat/rules.ts. */
const MAPS = ["anywhere4", "at4", "ranges4", "anywhere6", "at6", "ranges6"].map(prefixed);
/** nft prints a number if the host has no /etc/protocols. */
const PROTOCOLS: Readonly<Record<string, string>> = { 6: "tcp", 17: "udp", 132: "sctp" };

/** Empty: all addresses. */
const addressOf = (text: string | null | undefined): string =>
  !text || /^(0\.0\.0\.0|::)(\/0)?$/.test(text) ? "" : canonicalAddress(text);

/** Returns the keys in a map's listing that forward one of these ports, such as "tcp . 8080". */
export function keysFor(listing: string, specs: readonly PortSpec[]): string[] {
  const elements = /elements = \{([^}]*)\}/.exec(listing)?.[1]?.split(",") ?? [];
  const keys = elements.map((one) => one.split(" : ")[0]!.trim());
  return keys.filter((key) => {
    const [protocol = "", ...fields] = key.split(" . ");
    const [first = 0, last = first] = fields.pop()!.split("-").map(Number);
    return specs.some((spec) => {
      const ports = spec.hostPorts ?? spec.ports;
      const overlaps = ports.first <= last && first <= ports.last;
      return overlaps && spec.protocol === (PROTOCOLS[protocol] ?? protocol) && addressOf(spec.hostAddress) === addressOf(fields[0]);
    });
  });
}

/** `ports`: as in `docker run -p`. Returns the exit code. Throws while a daemon runs. */
export async function releasePorts(ports: readonly string[], native: Native, say: (line: string) => void): Promise<number> {
  const specs = ports.map(parsePortSpec);
  const claim = new HostClaim(native, "weft daemon --release-port");
  if (claim.take() !== null) throw forbidden("the daemon is running, and releases a port when its container stops: leave this step out");
  try {
    const nft = new Nft(native);
    const commands: string[] = [];
    for (const map of MAPS)
      commands.push(...keysFor(await nft.list(`map ${TABLE} ${map}`), specs).map((key) => `delete element ${TABLE} ${map} { ${key} }\n`));
    if (commands.length > 0) await nft.apply(commands.join(""));
  } finally {
    claim.release();
  }
  say(`Weft doesn't forward ${ports.join(", ")} until its daemon starts again.`);
  return 0;
}
