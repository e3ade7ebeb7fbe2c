// Other encrypted tunnels in user space, each between two hosts that a veth connects. Client and server run on the hosts themselves, so
// their packets cross no bridge, as those of Weft's sandboxes do. Tunnels that are missing are left out (bench/tunnel-programs.ts).
//
//   client, tunnel device ── daemon ══ underlay veth, MTU 1500 ══ daemon ── tunnel device, server
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Lab } from "../scripts/lab/lab.ts";
import { inNamespace } from "../scripts/lab/netns.ts";
import { run } from "../scripts/steps.mjs";
import { soon } from "./time.ts";
import type { Subject } from "./topology.ts";
import { buildPrograms, find, pathOf, versionOf } from "./tunnel-programs.ts";

/** What this file needs from topology.ts. */
export interface Ground {
  lab: Lab;
  twoHosts: (prefix: string, net: string) => Promise<void>;
  ip: (short: string, lines: string[]) => Promise<string>;
  at: (short: string, argv: string[]) => Promise<string>;
}

const DEVICE_MS = 10_000;
const GREETING_MS = 20_000;

/** Waits until a program has created its interface. */
const deviceAppears = (lab: Lab, short: string, device: string) => soon(() => lab.ip(short, [`link show dev ${device}`]), DEVICE_MS);

/** Reports whether the device that leads to the address has TSO. Without it, a tunnel is several times slower. */
async function hasOffloads({ at }: Ground, short: string, address: string) {
  const [{ dev }] = JSON.parse(await at(short, ["ip", "-json", "route", "get", address]));
  return (await at(short, ["ethtool", "-k", dev])).includes("tcp-segmentation-offload: on");
}

/** Creates a folder in the lab for a host's keys and settings. */
function folderOf({ lab }: Ground, short: string) {
  const folder = join(lab.folder, short);
  mkdirSync(folder, { recursive: true, mode: 0o700 });
  return folder;
}

const write = (path: string, lines: string[]) => writeFileSync(path, `${lines.join("\n")}\n`, { mode: 0o600 });

const TUNNELS: Record<
  string,
  { title: string; programs: string[]; build: (ground: Ground, prefix: string, net: string, inner: string) => Promise<number[]> }
> = {
  "wireguard-go": {
    title: "wireguard-go",
    programs: ["wireguard-go", "wg"],
    async build(ground, prefix, net, inner) {
      const { lab, ip, at } = ground;
      const hosts = await Promise.all(
        ["a", "b"].map(async (side) => {
          const key = (await run([pathOf("wg"), "genkey"])).trim();
          const file = join(folderOf(ground, prefix + side), "key");
          write(file, [key]);
          return { short: prefix + side, file, pub: (await run([pathOf("wg"), "pubkey"], { input: key })).trim() };
        }),
      );
      const pids = [];
      for (const [i, { short, file }] of hosts.entries()) {
        const other = hosts[1 - i]!;
        // The name also becomes that of a socket, which all namespaces share.
        const device = `weft-${short}`;
        const env = { WG_I_PREFER_BUGGY_USERSPACE_TO_POLISHED_KMOD: "1" };
        pids.push(lab.start(lab.namespacePath(short), [pathOf("wireguard-go"), "-f", device], { log: `${file}.log`, env }));
        await deviceAppears(lab, short, device);
        const peer = ["peer", other.pub, "endpoint", `${net}.${2 - i}:51820`, "allowed-ips", `${inner}.0/24`];
        await at(short, [pathOf("wg"), "set", device, "private-key", file, "listen-port", "51820", ...peer]);
        await ip(short, [`address add ${inner}.${i + 1}/24 dev ${device}`, `link set ${device} mtu 1440 up`]);
      }
      return pids;
    },
  },
  openvpn: {
    title: "OpenVPN, tap, AES-256-GCM",
    programs: ["openvpn", "openssl"],
    async build(ground, prefix, net, inner) {
      const { lab } = ground;
      const hosts = await Promise.all(
        ["a", "b"].map(async (side) => {
          const folder = folderOf(ground, prefix + side);
          const [key, cert] = [join(folder, "key.pem"), join(folder, "cert.pem")];
          const curve = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes", "-days", "2"];
          await run(["openssl", "req", "-x509", ...curve, "-subj", `/CN=${side}`, "-keyout", key, "-out", cert]);
          const print = await run(["openssl", "x509", "-in", cert, "-noout", "-fingerprint", "-sha256"]);
          return { short: prefix + side, folder, key, cert, fingerprint: /=(\S+)/.exec(print)?.[1] ?? "" };
        }),
      );
      const pids = hosts.map(({ short, folder, key, cert }, i) => {
        const argv = [
          ...["openvpn", "--dev", "tap0", "--dev-type", "tap", "--local", `${net}.${i + 1}`, "--remote", `${net}.${2 - i}`],
          ...(i === 0 ? ["--tls-server", "--dh", "none"] : ["--tls-client"]),
          ...["--key", key, "--cert", cert, "--peer-fingerprint", hosts[1 - i]?.fingerprint ?? ""],
          ...["--data-ciphers", "AES-256-GCM", "--ifconfig", `${inner}.${i + 1}`, "255.255.255.0", "--verb", "1"],
        ];
        return lab.start(lab.namespacePath(short), argv, { log: join(folder, "log") });
      });
      for (const { short } of hosts) await deviceAppears(lab, short, "tap0");
      return pids;
    },
  },
  tinc: {
    title: "tinc 1.0, tap",
    programs: ["tincd"],
    async build(ground, prefix, net, inner) {
      const { lab, ip } = ground;
      const shorts = [`${prefix}a`, `${prefix}b`];
      for (const [i, short] of shorts.entries()) {
        const folder = folderOf(ground, short);
        const settings = [`Name = ${short}`, "Mode = switch", "DeviceType = tap", "Interface = tap0", "MaxTimeout = 1"];
        write(join(folder, "tinc.conf"), i === 0 ? settings : [...settings, `ConnectTo = ${shorts[0]}`]);
        mkdirSync(join(folder, "hosts"), { recursive: true });
        write(join(folder, "hosts", short), [`Address = ${net}.${i + 1}`, "Cipher = aes-256-cbc", "Digest = sha256"]);
        await run(["tincd", "-c", folder, "-K2048"], { input: "\n\n" });
      }
      for (const [i, short] of shorts.entries())
        await run(["cp", join(folderOf(ground, short), "hosts", short), join(folderOf(ground, shorts[1 - i] ?? ""), "hosts", short)]);
      const pids = shorts.map((short) => {
        const folder = folderOf(ground, short);
        const argv = ["tincd", "-c", folder, "-D", `--pidfile=${join(folder, "pid")}`];
        return lab.start(lab.namespacePath(short), argv, { log: join(folder, "log") });
      });
      for (const [i, short] of shorts.entries()) {
        await deviceAppears(lab, short, "tap0");
        await ip(short, [`address add ${inner}.${i + 1}/24 dev tap0`, "link set tap0 mtu 1400 up"]);
      }
      return pids;
    },
  },
  nebula: {
    title: "nebula",
    programs: ["nebula", "nebula-cert"],
    async build(ground, prefix, net, inner) {
      const { lab } = ground;
      const shorts = [`${prefix}a`, `${prefix}b`];
      const authority = folderOf(ground, `${prefix}ca`);
      const ca = ["-ca-crt", join(authority, "ca.crt"), "-ca-key", join(authority, "ca.key")];
      await run([
        pathOf("nebula-cert"),
        "ca",
        "-name",
        "bench",
        "-out-crt",
        join(authority, "ca.crt"),
        "-out-key",
        join(authority, "ca.key"),
      ]);
      const pids = [];
      for (const [i, short] of shorts.entries()) {
        const folder = folderOf(ground, short);
        const files = ["-out-crt", join(folder, "host.crt"), "-out-key", join(folder, "host.key")];
        await run([pathOf("nebula-cert"), "sign", ...ca, "-name", short, "-ip", `${inner}.${i + 1}/24`, ...files]);
        write(join(folder, "config.yml"), [
          `pki: { ca: ${join(authority, "ca.crt")}, cert: ${join(folder, "host.crt")}, key: ${join(folder, "host.key")} }`,
          `static_host_map: { "${inner}.${2 - i}": ["${net}.${2 - i}:4242"] }`,
          i === 0 ? "lighthouse: { am_lighthouse: true }" : `lighthouse: { am_lighthouse: false, hosts: ["${inner}.1"] }`,
          // The offloads are off by default, and need version 1.12. The buffers are those of nebula's example, and the MTU fills the
          // link's.
          `listen: { host: ${net}.${i + 1}, port: 4242, udp_offloads: true, read_buffer: 3412512, write_buffer: 3412512 }`,
          "tun: { dev: neb0, mtu: 1440, use_offloads: true }",
          "firewall: { outbound: [{ port: any, proto: any, host: any }], inbound: [{ port: any, proto: any, host: any }] }",
        ]);
        const argv = [pathOf("nebula"), "-config", join(folder, "config.yml")];
        pids.push(lab.start(lab.namespacePath(short), argv, { log: join(folder, "log") }));
        await deviceAppears(lab, short, "neb0");
      }
      return pids;
    },
  },
};

/** Reports whether a ping crosses the tunnel. Some tunnels take time for their handshake. */
function answers({ client, address }: Subject): Promise<boolean> {
  const ping = () => run(inNamespace(client, ["ping", "-q", "-c", "1", "-W", "1", address]));
  return soon(ping, GREETING_MS).then(
    () => true,
    () => false,
  );
}

/**
 * Returns the tunnels that are installed and work, and prints the others.
 * @param only the key of one, which can exist beside all
 */
export async function tunnelSubjects(ground: Ground, only?: string): Promise<Subject[]> {
  await buildPrograms(only);
  const subjects = [];
  for (const [i, [key, { title, programs, build }]] of Object.entries(TUNNELS).entries()) {
    if (only !== undefined && key !== only) continue;
    const missing = programs.filter((program) => find(program) === null);
    if (missing.length > 0) {
      process.stdout.write(`${title} is left out, ${missing.join(" and ")} not installed; `);
      continue;
    }
    const [prefix, net, inner] = [`t${only === undefined ? i : "x"}`, `10.219.${i}`, `10.220.${i}`];
    await ground.twoHosts(prefix, net);
    const daemons = await build(ground, prefix, net, inner);
    const [client, server] = [`${prefix}a`, `${prefix}b`].map((short) => ground.lab.namespacePath(short));
    const version = await versionOf(programs[0] ?? "");
    const subject = { key, title, version, client: client ?? "", server: server ?? "", address: `${inner}.2`, daemons };
    if (!(await answers(subject))) {
      process.stdout.write(`${title} is left out, its ends don't find each other; `);
      continue;
    }
    const offloads = (await hasOffloads(ground, `${prefix}a`, subject.address)) ? "with TSO" : "without TSO";
    subjects.push({ ...subject, version: `${version} ${offloads}` });
  }
  return subjects;
}
