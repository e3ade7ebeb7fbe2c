// The request to `weft gvproxy`: gvproxy's flags in, checked settings out. Anything unsupported is refused with a remedy, because the
// program that starts gvproxy would otherwise wait for it.
import { type Address, formatAddress, parseFamilyAddress } from "../net/address.ts";
import { containsAddress, firstAddress, formatPrefix, lastAddress, tryParsePrefix } from "../net/prefix.ts";
import { ConfigError } from "./defaults.ts";

/** As parsed by commander. */
export interface GvproxyFlags {
  readonly listen?: readonly string[];
  readonly services?: string;
  readonly listenQemu?: string;
  readonly listenVfkit?: string;
  readonly listenStdio?: string;
  readonly mtu?: number;
  readonly sshPort?: number;
  readonly subnet?: string;
  readonly gatewayIP?: string;
  readonly deviceIP?: string;
  readonly hostIP?: string;
  readonly forwardSock?: readonly string[];
  readonly forwardDest?: readonly string[];
  readonly forwardUser?: readonly string[];
  readonly forwardIdentity?: readonly string[];
  readonly pidFile?: string;
  readonly logFile?: string;
  readonly debug?: boolean;
  readonly ec2MetadataAccess?: boolean;
  readonly listenBess?: string;
  readonly listenVpnkit?: string;
  readonly notification?: string;
  readonly pcap?: string;
  readonly config?: string;
}

export type ApiAddress = { readonly path: string } | { readonly address: string; readonly port: number };

export interface UnixForward {
  readonly socket: string;
  /** The path of the socket in the machine. */
  readonly destination: string;
  readonly user: string;
  readonly identity: string;
}

export interface GvproxySettings {
  readonly listen: readonly ApiAddress[];
  /** The same API without /connect. */
  readonly services: ApiAddress | null;
  /** Where the machine's program looks for its sockets. */
  readonly qemuSocket: string | null;
  readonly vfkitSocket: string | null;
  readonly stdio: boolean;
  readonly mtuBytes: number;
  /** Null: ssh isn't forwarded. */
  readonly sshPort: number | null;
  readonly subnet: string;
  readonly gateway: string;
  readonly machine: string;
  /** The address that leads from the machine to 127.0.0.1 on the host. */
  readonly host: string;
  readonly unixForwards: readonly UnixForward[];
  readonly pidFile: string | null;
  /** The socket of a program that is notified when machines can connect. */
  readonly notification: string | null;
  readonly debug: boolean;
  /** Whether the machine can reach external link-local addresses, where clouds have their metadata. */
  readonly linkLocal: boolean;
}

const SUBNET = "192.168.127.0/24";
const MTU_BYTES = 1500;
const SSH_PORT = 2222;
/** Network, gateway, machine, host and broadcast. */
const LENGTH_MAX = 29;

const refused = (message: string): ConfigError => new ConfigError(message, true);

const REFUSED: Readonly<Partial<Record<keyof GvproxyFlags, string>>> = {
  listenBess: "-listen-bess: frames over unixpacket aren't supported: use -listen-qemu for a stream, or -listen-vfkit for datagrams",
  listenVpnkit: "-listen-vpnkit is for HyperKit, which only runs on macOS: use -listen-qemu or -listen-vfkit",
  pcap: "-pcap isn't supported: `weft capture -w FILE gvproxy` writes the frames, with the --socket that the log shows",
  config: "-config isn't supported: set its settings with flags",
};

export function gvproxySettings(flags: GvproxyFlags): GvproxySettings {
  for (const [name, message] of Object.entries(REFUSED)) if (flags[name as keyof GvproxyFlags] !== undefined) throw refused(message);
  const { mtu = MTU_BYTES, sshPort = SSH_PORT } = flags;
  if (sshPort !== -1 && (sshPort < 1024 || sshPort > 65535)) {
    throw refused(`-ssh-port ${sshPort}: use a port between 1024 and 65535, or -1 for none`);
  }
  return {
    listen: (flags.listen ?? []).map((text) => apiPlace("-listen", text)),
    services: flags.services === undefined ? null : apiPlace("-services", flags.services),
    qemuSocket: flags.listenQemu === undefined ? null : socketPath("-listen-qemu", flags.listenQemu, "unix"),
    vfkitSocket: flags.listenVfkit === undefined ? null : socketPath("-listen-vfkit", flags.listenVfkit, "unixgram"),
    stdio: (flags.listenStdio ?? "") !== "",
    mtuBytes: mtu === 0 ? MTU_BYTES : mtu,
    sshPort: sshPort === -1 ? null : sshPort,
    ...addresses(flags),
    unixForwards: unixForwards(flags),
    pidFile: flags.pidFile ?? null,
    notification: flags.notification === undefined ? null : socketPath("-notification", flags.notification, "unix"),
    debug: flags.debug ?? false,
    linkLocal: flags.ec2MetadataAccess ?? false,
  };
}

/** By default, the gateway is the subnet's first address, the machine the second, and the host the last. */
function addresses(flags: GvproxyFlags): Pick<GvproxySettings, "subnet" | "gateway" | "machine" | "host"> {
  const text = flags.subnet ?? SUBNET;
  const subnet = tryParsePrefix(text);
  if (subnet === null || subnet.family !== 4) throw refused(`-subnet ${text}: use an IPv4 subnet, such as ${SUBNET}`);
  if (subnet.length > LENGTH_MAX) throw refused(`-subnet ${text} is too small: use a subnet with at least 8 addresses (/${LENGTH_MAX})`);
  const [network, broadcast] = [firstAddress(subnet), lastAddress(subnet)];
  const at = (from: Address, distance: bigint): Address => ({ family: 4, value: from.value + distance });
  const chosen = (flag: string, given: string | undefined, usual: Address): Address => {
    const address = given === undefined ? usual : addressOf(flag, given);
    const isReserved = address.value === network.value || address.value === broadcast.value;
    if (containsAddress(subnet, address) && !isReserved) return address;
    throw refused(`${flag} ${given}: use an address in subnet ${formatPrefix(subnet)}, but not the first or last one`);
  };
  const all = {
    gateway: chosen("-gatewayIP", flags.gatewayIP, at(network, 1n)),
    machine: chosen("-deviceIP", flags.deviceIP, at(network, 2n)),
    host: chosen("-hostIP", flags.hostIP, at(broadcast, -1n)),
  };
  const texts = Object.values(all).map(formatAddress);
  if (new Set(texts).size < texts.length) {
    throw refused(
      `gateway, machine and host have the addresses ${texts.join(", ")}: use a different address for each (-gatewayIP, -deviceIP, -hostIP)`,
    );
  }
  return {
    subnet: formatPrefix(subnet),
    gateway: formatAddress(all.gateway),
    machine: formatAddress(all.machine),
    host: formatAddress(all.host),
  };
}

function addressOf(flag: string, text: string): Address {
  try {
    return parseFamilyAddress(text, 4);
  } catch {
    throw refused(`${flag} ${text}: use an IPv4 address`);
  }
}

/** "unix:///run/api.sock" or "tcp://127.0.0.1:7777" */
function apiPlace(flag: string, text: string): ApiAddress {
  const [, host, port] = /^tcp:\/\/([^/]*):(\d{1,5})\/?$/.exec(text) ?? [];
  if (host !== undefined && Number(port) > 0 && Number(port) <= 65535) {
    const address = host === "" ? "0.0.0.0" : host === "localhost" ? "127.0.0.1" : host;
    return { address: formatAddress(addressOf(flag, address)), port: Number(port) };
  }
  if (text.startsWith("vsock:")) throw refused(`${flag} ${text}: vsock isn't supported: use unix:///PATH or tcp://ADDRESS:PORT`);
  return { path: socketPath(flag, text, "unix") };
}

function socketPath(flag: string, text: string, scheme: "unix" | "unixgram"): string {
  const start = `${scheme}://`;
  const path = text.slice(start.length);
  if (!text.startsWith(start) || !path.startsWith("/")) throw refused(`${flag} ${text}: use ${start}/PATH`);
  return path;
}

function unixForwards({ forwardSock = [], forwardDest = [], forwardUser = [], forwardIdentity = [] }: GvproxyFlags): UnixForward[] {
  if ([forwardDest, forwardUser, forwardIdentity].some(({ length }) => length !== forwardSock.length)) {
    throw refused(
      "-forward-sock, -forward-dest, -forward-user and -forward-identity belong together: use each of them the same number of times",
    );
  }
  return forwardSock.map((socket, n) => ({
    socket: socket.replace(/^unix:\/\//, ""),
    ...{ destination: forwardDest[n]!, user: forwardUser[n]!, identity: forwardIdentity[n]! },
  }));
}
