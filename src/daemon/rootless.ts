// Connects the namespaces of a user's daemon (bin/rootless) to the host's network, through pasta. Users have versions of pasta from 2023
// on, and some don't report a version, so each gets the options that it accepts:
//
//   since 2026-04    exceptions from the host's ports that it opens in the namespace (auto,~53)
//   since 2025-12    accepts these on all addresses of the loopback interface, not just on 127.0.0.1 and ::1
//   since 2024-08    an address that leads to the host's programs (--map-guest-addr)
//   since 2023-11    UDP ports that are opened later (--udp-ports auto). Older versions only open ports that exist on start
//
// Versions before 2025 exit if the host has no default route. In that case, they get an interface to copy, and published ports work on the
// host. weft-shim replaces such a pasta when the host has a network.
//
// The daemon itself is an ordinary one, and every part of it works unchanged. A shell script creates the namespaces, because a process with
// threads, such as Node, can't enter a user namespace. A TCP stack in Weft would be slower than pasta, which hands connections to the
// host's kernel.
import { execFile } from "node:child_process";
import { existsSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { promisify } from "node:util";
import type { Logger } from "../base/log.ts";
import { readText } from "../base/read-text.ts";
import { chain } from "../nat/table.ts";
import { formatAddress } from "../net/address.ts";
import { native } from "../ports/native.ts";
import { Pasta, ROOTLESS } from "./outside.ts";

const TABLE = "ip weft_rootless";
/**
 * A large MTU makes pasta several times faster, and costs the external network nothing. The gateway is the host's own, so its address must
 * not be mapped to the host. pasta is given the daemon's pid. Without --no-netns-quit, it would end a few seconds after that daemon, with
 * all connections.
 */
const USUAL = "--config-net --mtu 65520 --no-map-gw --no-netns-quit";
/** For a host without a network: addresses that QEMU and others use for the same purpose. */
const OFFLINE =
  "--ipv4-only --interface lo --address 10.0.2.15 --netmask 24 --gateway 10.0.2.2 --mac-addr 52:55:0a:00:02:02 --ns-ifname eth0";
/** VXLAN, ESP and the cluster's port: the UDP ports that hosts use to talk to each other. */
const FIXED_PORTS = "4789,4500,7946";

/** Returns how to end the watch over pasta, which itself keeps running for the next daemon. `helper`: the socket of weft-shim. */
export async function connectRootless(helper: string, log: Logger): Promise<() => Promise<void>> {
  const [help, version] = await Promise.all([said("--help"), said("--version")]);
  const today = `${USUAL} --udp-ports auto --map-guest-addr ${ROOTLESS.host} --map-guest-addr ${ROOTLESS.hostIpv6}`;
  const older = `${USUAL} --udp-ports ${opensUdpLater(help, version) ? "auto" : FIXED_PORTS}`;
  const pasta = await Pasta.start(helper, [
    `${today} ${hostPorts("auto,~53")}`,
    `${today} ${hostPorts(takesWholeLoopback(help) ? "none" : "auto")}`,
    older,
    `${older} ${OFFLINE}`,
  ]);
  await native().configureInterface(null, { name: "lo", addresses: [`${ROOTLESS.resolver}/32`] });
  const lead = (): Promise<void> => leadToHost(dirname(dirname(helper)), log);
  await lead();
  const kept = pasta.keep("sandboxes", log, lead);
  return () => kept.end();
}

async function said(word: string): Promise<string> {
  // Old versions exit with 1 after printing their help.
  const { stdout, stderr } = await promisify(execFile)("pasta", [word]).catch((error) => error as { stdout?: string; stderr?: string });
  return `${stdout}${stderr}`;
}

/** The ports of the host's programs that pasta opens on the namespace's loopback interface. */
const hostPorts = (ports: string): string => `--tcp-ns ${ports} --udp-ns ${ports}`;

/**
 * Reports whether pasta accepts these ports on all addresses of that interface. Port 53 is needed there to answer DNS, and many hosts run a
 * resolver. An option added in 2025-09 is the closest indication.
 */
const takesWholeLoopback = (help: string): boolean => help.includes("--stats");

/** An option added in 2023-06 is the closest indication if the version is unknown. */
const opensUdpLater = (help: string, version: string): boolean =>
  /--no-copy-addrs|--map-host-loopback/.test(help) && !/2023.?(0\d|10|11.?0)/.test(version);

/** The command line of the running pasta, which an earlier daemon may have started. Empty: none is running. */
function commandLine(folder: string): string {
  const pid = readText(join(folder, "pasta.pid"))?.trim();
  return (pid && readText(`/proc/${pid}/cmdline`)) ?? "";
}

/** Reports whether pasta is running. `helper`: the socket of weft-shim. */
export const hasPasta = (helper: string): boolean => /^[^\0]*pas[st]/.test(commandLine(dirname(dirname(helper))));

const DEFAULT_IPV6_ROUTE = /^0{32} 00 .*(?<! lo)$/m;

/**
 * Where sandboxes reach the host's programs: over IPv6 too if the host has it, and pasta forwards it. The kernel forwards nothing to ::1.
 */
export function hostAddresses(helper: string): readonly string[] {
  const isLed = commandLine(dirname(dirname(helper))).includes(ROOTLESS.hostIpv6);
  const hasIpv6 = (): boolean =>
    existsSync("/proc/net/ipv6_route") && DEFAULT_IPV6_ROUTE.test(readFileSync("/proc/net/ipv6_route", "utf8"));
  return isLed && hasIpv6() ? [ROOTLESS.host, ROOTLESS.hostIpv6] : [ROOTLESS.host];
}

/** Linux prints the addresses of its routes as words in little-endian order. */
const DEFAULT_GATEWAY = /^\S+\t0{8}\t(?!0{8})([\dA-F]{8})\t/gm;

/**
 * The addresses with which the host's own programs arrive here. pasta keeps each client's address, except for the one that it has copied
 * into this namespace. pasta before 2024-08 replaces that with the gateway's.
 * `outer`: the pid of a process in the host's network namespace.
 */
export function outerAddresses(helper: string, outer: string): string[] {
  const found = (path: string, pattern: RegExp): string[] => Array.from((readText(path) ?? "").matchAll(pattern), ([, text]) => text!);
  const ipv4 = found(`/proc/${outer}/net/fib_trie`, /([\d.]+)\n\s+\/32 host LOCAL/g);
  const ipv6 = found(`/proc/${outer}/net/if_inet6`, /^(\w{32}) /gm).map((hex) => formatAddress({ family: 6, value: BigInt(`0x${hex}`) }));
  const gateways = found("/proc/self/net/route", DEFAULT_GATEWAY).map((hex) => Buffer.from(hex, "hex").reverse().join("."));
  const isLed = commandLine(dirname(dirname(helper))).includes("--map-guest-addr");
  return [...new Set([...ipv4, ...ipv6, ...(isLed ? [ROOTLESS.host, ROOTLESS.hostIpv6] : gateways)])];
}

/** The commands that replace the table for the host's address. `isLed`: pasta translates that address, so the table is only removed. */
export function rootlessRules(isLed: boolean): string {
  const to = `ip daddr ${ROOTLESS.host} ip protocol { tcp, udp } dnat to 127.0.0.1`;
  const table = [
    `table ${TABLE} {`,
    ...chain("sandboxes", [to], "type nat hook prerouting priority -100"),
    ...chain("own", [to], "type nat hook output priority -100"),
    ...chain("arrived", [`ct original ip daddr ${ROOTLESS.host} snat to 127.0.0.1`], "type nat hook input priority 100"),
    "}",
  ];
  return [`table ${TABLE}`, `delete table ${TABLE}`, ...(isLed ? [] : table)].join("\n");
}

/**
 * Makes the host's programs reachable where pasta doesn't. From this namespace's loopback, every version of pasta forwards to the host's,
 * for clients with a loopback address.
 */
async function leadToHost(folder: string, log: Logger): Promise<void> {
  const isLed = commandLine(folder).includes("--map-guest-addr");
  const { code, error } = await native().runNftables(rootlessRules(isLed));
  if (code !== 0) log.warn({ error }, "sandboxes can't reach programs of the host");
  else if (!isLed) await native().writeSysctls(null, { "net.ipv4.conf.all.route_localnet": "1" });
}
