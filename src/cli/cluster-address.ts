// The options that say where other hosts reach this one, for `init`, `join` and `store restore`, and what `init` says about that.

import { createSocket } from "node:dgram";
import { once } from "node:events";
import { type Command, InvalidArgumentError, Option } from "commander";
import { ESP_UDP_PORT } from "../../wasm/shared/protocol.ts";
import { canonicalAddress, isPrivateAddress, tryParseAddress } from "../net/address.ts";
import { tryHostAndPort } from "../net/host-and-port.ts";
import { addressesBeside, isOwnAddress } from "../net/own-addresses.ts";
import { PORT_MAX } from "../net/port-spec.ts";
import { isIpv6 } from "../net/text.ts";

export interface AddressFlags {
  readonly advertiseAddress?: string;
  readonly advertiseAddr?: string;
  readonly advertiseEspPort?: number;
}

function portIn(text: string): number {
  if (/^[1-9]\d*$/.test(text) && Number(text) <= PORT_MAX) return Number(text);
  throw new InvalidArgumentError(`Use a port from 1 to ${PORT_MAX}.`);
}

export const withAddress = (command: Command): Command =>
  command
    .option(
      "--advertise-address <address>",
      "address or DNS name at which other hosts reach this one, such as its public address behind NAT; add :PORT if a router forwards a different port (default: the setting underlayAddresses, else the address that this host uses towards the manager or the internet)",
    )
    .option("--advertise-esp-port <port>", `public port that a router forwards to UDP port ${ESP_UDP_PORT} of this host`, portIn)
    .addOption(new Option("--advertise-addr <address>", "Docker's name for --advertise-address").hideHelp());

export const advertisingOf = ({ advertiseAddress, advertiseAddr, advertiseEspPort = 0 }: AddressFlags) => ({
  advertiseAddress: advertiseAddress ?? advertiseAddr ?? "",
  advertiseEspPort,
});

/** The address that this host uses towards the internet. Null: it has no default route. Nothing is sent. */
async function outboundAddress(ipv6: boolean): Promise<string | null> {
  await using socket = createSocket(ipv6 ? "udp6" : "udp4");
  try {
    socket.connect(PORT_MAX, ipv6 ? "2001:db8::1" : "192.0.2.1");
    await once(socket, "connect");
    return canonicalAddress(socket.address().address.replace(/%.*/, ""));
  } catch {
    return null;
  }
}

/** Where connections from the internet arrive on this host, if that isn't the private address that it listens at. */
async function otherWayIn(own: string): Promise<string | undefined> {
  const outbound = await outboundAddress(isIpv6(own));
  if (outbound !== null && outbound !== own) return outbound;
  return addressesBeside([own]).find((address) => isIpv6(address) === isIpv6(own) && !isPrivateAddress(address));
}

/** What hosts elsewhere need to join a new manager, as a paragraph. Empty: they can use the command as it is. */
export async function reachText(
  managers: readonly string[],
  token: string,
  flags: AddressFlags & { readonly store?: string },
): Promise<string> {
  const places = managers.flatMap((text) => tryHostAndPort(text, 0) ?? []);
  const [first] = places;
  if (first === undefined) return "";
  const ports = `TCP and UDP port ${first.port} and UDP port ${flags.advertiseEspPort ?? ESP_UDP_PORT}`;
  const open = `allow inbound ${ports}\nin its security group, or forward them on its router`;
  const etcd = flags.store === "managed-etcd" ? "Managers elsewhere also need etcd's TCP ports, by default 7947 and 7948.\n" : "";
  const isAddress = ({ host }: typeof first): boolean => tryParseAddress(host) !== null;
  if (!isAddress(first) || !isOwnAddress(first.host)) return `\nHosts elsewhere reach this one at ${first.host}: ${open}.\n${etcd}`;
  if (!isPrivateAddress(first.host)) return "";
  // The user may have chosen a private network or a VPN so that the cluster's ports aren't on the internet.
  const other = await otherWayIn(first.host);
  if (other !== undefined) {
    const move = `set "underlayAddresses": ["${other}"] in the daemon's settings,\nrestart it, and ${open.replace("\n", " ")}`;
    return `\nOnly hosts that reach ${first.host} can join, because the cluster doesn't listen at ${other}.\nTo let hosts elsewhere join, ${move}.\n${etcd}`;
  }
  return `\n${first.host} is a private address. For hosts elsewhere, ${open}. They then join through its public address or DNS name:\n\n    weft cluster join --token ${token} PUBLIC-ADDRESS:${first.port}\n${etcd && `\n${etcd}`}`;
}
