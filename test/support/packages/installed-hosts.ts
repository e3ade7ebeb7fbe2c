// Hosts with Weft's package for Debian, as users have them, and etcd, at 192.0.2.1, 192.0.2.2 and so on of one link. They share the folder /share, so that files
// needn't be copied.
import { copyFileSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { PROGRAM as ETCD, etcdServer } from "../../../scripts/etcd-server.mjs";
import type { Lab } from "../hosts.ts";
import { SystemdHost } from "../stock/systemd-host.ts";
import { debianPackage } from "./debian-package.ts";

const MTU_BYTES = 1500;
const ROUTER = "192.0.2.254";
const DNS_SERVER = fileURLToPath(new URL("../dns/dns-double.py", import.meta.url));

const UNITS = "weft.service weft.socket weft-docker.socket";
const CLEAR = `systemctl stop ${UNITS}
ip address flush dev eth0 to 2001:db8::1
weft daemon --purge -y && nft flush ruleset && echo '{}' > /etc/weft/weft.json && systemctl start weft || { systemctl status weft; exit 1; }`;

// Container images have the first file to stop installations from starting services. The machine's own services may use ports from the
// pages.
const PREPARE = `rm -f /usr/sbin/policy-rc.d
hostname "$1"
ln -sf "$2" /usr/local/bin/etcd
echo nameserver ${ROUTER} > /etc/resolv.conf
systemctl list-units --quiet --plain --type=service --state=running | awk '!/^(systemd-|dbus)/ { print $1 }' |
  xargs --no-run-if-empty systemctl stop`;

/** The lab contains the network between the hosts, and shuts them down. */
export async function installedHosts(lab: Lab, names: readonly string[]): Promise<readonly SystemdHost[]> {
  const file = await debianPackage();
  await etcdServer();
  const files = mkdtempSync(join(tmpdir(), `${lab.prefix}-files-`));
  lab.defer(() => rmSync(files, { recursive: true }));
  copyFileSync(file, join(files, "weft.deb"));
  const link = await lab.host("link");
  await link.ip(`link add switch type bridge\nlink set switch up\naddress add ${ROUTER}/24 dev switch`);
  await lab.background(link, ["python3", DNS_SERVER, ROUTER, "*=nxdomain"]).until(/ready/);
  return await Promise.all(
    names.map(async (name, at) => {
      const host = await SystemdHost.boot(files);
      lab.defer(() => host.end());
      await lab.wire([host.network, "eth0", `192.0.2.${at + 1}/24`], [link, `to-${name}`], MTU_BYTES);
      await link.ip(`link set to-${name} master switch`);
      await host.network.ip(`route add default via ${ROUTER}`);
      await host.must("sh", "-c", PREPARE, "sh", name, ETCD);
      await host.must("dpkg", "--install", "/share/weft.deb");
      return host;
    }),
  );
}

/** Removes everything that Weft created on the host, its settings, all firewall rules, and the IPv6 address that a page adds. */
export const clear = (host: SystemdHost): Promise<string> => host.must("sh", "-c", CLEAR);
