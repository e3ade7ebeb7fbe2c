// examples/wireguard.sh, with a device that has the same WireGuard.
// @needs partner:wireguard partner:wireguard:debian12
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, expect, test } from "vitest";
import { ROOT } from "../../src/base/paths.ts";
import { Daemon } from "../support/daemon.ts";
import { Lab } from "../support/hosts.ts";
import { EDITION, withPartner } from "../support/packages/partners.ts";
import { curl, runApp, startApp } from "../support/remote/forwarding.ts";
import { shareMounts } from "../support/remote/ssh-hosts.ts";

const lab = new Lab();
afterAll(() => lab.dispose());

/** What an app does with the configuration in $1. wireguard-go has its socket in /run. */
const DEVICE = `
value() { sed -n "s/^$1 = //p" "$conf" | tr , ' '; }
conf=$1
mount -t tmpfs none /run
wireguard-go -f wg0 &
until [ -S /run/wireguard/wg0.sock ]; do sleep 0.05; done
grep -v '^Address\\|^DNS' "$conf" | wg setconf wg0 /dev/stdin
for one in $(value Address); do ip address add "$one" dev wg0; done
ip link set wg0 up
for one in $(value AllowedIPs); do ip route add "$one" dev wg0; done
echo "nameserver $(value DNS)" > "$conf.resolv"
echo ready
wait`;

test("a device reaches the network by names over IPv4 and IPv6, and not the host", async () => {
  const partner = await withPartner("wireguard", EDITION ?? "debian12");
  const [host, device] = [await lab.host("db"), await lab.host("phone")];
  await lab.wire([host, "wan", "198.18.7.1/24"], [device, "wan", "198.18.7.2/24"]);
  const daemon = await Daemon.start(lab, host);
  await shareMounts(daemon);
  await daemon.must("network", "create", "--subnet", "10.77.0.0/24", "--ipv6", "shop");
  await Promise.all([runApp(daemon, "web", 80, "--network", "shop"), startApp(lab, host, "host", 80, "::")]);
  const env = { WEFT_SOCKET: daemon.socket, PATH: `${join(ROOT, "bin")}:${process.env.PATH}` };
  const conf = join(daemon.stateDir, "anna.conf");
  writeFileSync(
    conf,
    `${await host.must([...partner, join(ROOT, "examples/wireguard.sh"), "shop", "anna", "198.18.7.1:51820"], { env })}\n`,
  );
  await lab.background(device, [...partner, "sh", "-ec", DEVICE, "sh", conf]).until(/ready/);

  const resolving = ["unshare", "--mount", "sh", "-ec", 'mount --bind "$0" /etc/resolv.conf; exec "$@"', `${conf}.resolv`];
  const phone = { execute: (argv: readonly string[]) => device.execute([...resolving, ...argv, "--noproxy", "*"]) };
  expect([await curl(phone, "-4", "http://web.shop"), await curl(phone, "-6", "http://web.shop")]).toEqual(["web", "web"]);
  expect(await curl(phone, "-m", "2", "http://10.77.0.1")).toMatch(/^curl: /);
  await daemon.must("rm", "-f", "anna");
  expect(await curl(phone, "-m", "2", "http://10.77.0.2")).toMatch(/^curl: /);
}, 300_000);
