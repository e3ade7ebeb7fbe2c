// Observation on the oldest kernel that Weft supports, Linux 5.10, in a virtual machine. The cgroups are laid out as by Docker's systemd
// driver. Docker's API is a few files behind a web server, because dockerd takes too long under emulation.
// @needs partner:wireguard:debian12
import { afterAll, expect, test } from "vitest";
import { ROOT } from "../../src/base/paths.ts";
import type { Row } from "../../src/cli/connections/listing.ts";
import { eventually } from "../support/daemon.ts";
import { containerId } from "../support/docker/observed-docker.ts";
import { Lab } from "../support/hosts.ts";
import { oldestHost } from "../support/machines/oldest-host.ts";
import { SLOW_MS } from "../support/machines/system-guest.ts";
import { unpackPartner } from "../support/packages/partners.ts";

const CALLS = `${ROOT}/test/support/map/observed-calls.py`;
const SLICE = "/sys/fs/cgroup/system.slice";
const SCOPE = `${SLICE}/docker-${containerId(1)}.scope`;
const VPN_SCOPE = `${SLICE}/docker-${containerId(2)}.scope`;
const WG = `${await unpackPartner("wireguard", "debian12")}/bin/wg`;
const CONTAINERS = [
  { Id: containerId(1), Names: ["/app"], State: "running", NetworkSettings: { Networks: { host: { NetworkID: "h" } } } },
  {
    Id: containerId(2),
    Names: ["/vpn"],
    State: "running",
    NetworkSettings: { Networks: { n: { NetworkID: "n", IPAddress: "10.98.0.2" } } },
  },
];
const NETWORKS = [
  { Id: "h", Name: "host", Driver: "host" },
  { Id: "n", Name: "n", Driver: "bridge" },
];
/** The kernel's WireGuard in a container and in its server's namespace. */
const WIREGUARD = `
set -e; mkdir -p /run/netns ${VPN_SCOPE}; cd /run; umask 077
for n in 1 2; do ip netns add n$n; ${WG} genkey >key$n; ip -n n$n link add wg0 type wireguard; done
ip -n n1 link add eth0 type veth peer name eth0 netns n2
for n in 1 2; do
  ip netns exec n$n ${WG} set wg0 private-key key$n listen-port 5182$n peer $(${WG} pubkey <key$((3 - n))) allowed-ips 0.0.0.0/0
  ip -n n$n address add 10.98.0.$n/24 dev eth0; ip -n n$n address add 10.64.0.$n/24 dev wg0
  ip -n n$n link set eth0 up; ip -n n$n link set wg0 up
done
ip netns exec n2 ${WG} set wg0 peer $(${WG} pubkey <key1) endpoint 10.98.0.1:51821
`;
const DOCKER = `
import http.server, os, socketserver, time
class Api(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.wfile.write(b"HTTP/1.0 200 OK\\r\\n\\r\\n")
        if self.path.startswith("/events"): time.sleep(9999)
        self.wfile.write(b'${JSON.stringify(NETWORKS)}' if self.path == "/networks" else b'${JSON.stringify(CONTAINERS)}')
server = socketserver.ThreadingUnixStreamServer("/run/docker.sock", Api)
open("/run/docker.pid", "w").write(str(os.getpid()))
server.serve_forever()`;

const lab = new Lab();
afterAll(() => lab.dispose());

test("connections, names and failures are seen, and the programs end with the daemon", { timeout: 3 * SLOW_MS }, async () => {
  const old = await oldestHost(lab);
  const { host, run } = old;
  await host.ip("route add local 198.51.100.0/24 dev lo\nroute add blackhole 203.0.113.0/24");
  await lab.background(host, ["python3", CALLS, "serve", "443"]).until(/ready/);
  await lab.background(host, ["python3", `${ROOT}/test/support/dns/dns-double.py`, "10.97.0.1", "api.example=198.51.100.7"]).until(/ready/);
  await run(`ip route add default via 10.97.0.1; mount -t cgroup2 none /sys/fs/cgroup; mkdir -p ${SCOPE}/inner /run/systemd/system`);
  await run(`echo ${Buffer.from(DOCKER).toString("base64")} | base64 -d >/run/docker.py`);
  await run("python3 -I -S /run/docker.py >/run/docker.log 2>&1 &");
  await old.startWeft();
  await old.weft("observe", "on");
  await eventually("the daemon has tried to attach", async () => /observing Docker|aren't shown/.test(await run("cat /run/log")), SLOW_MS);
  expect(await run("cat /run/log")).toContain("observing Docker's containers");

  const steps = "ask,10.97.0.1,api.example tcp,198.51.100.7,443,3 tcp,198.51.100.7,444,2 silent,203.0.113.1,25";
  await run(`sh -c 'echo $$ >${SCOPE}/inner/cgroup.procs; exec python3 -I -S ${CALLS} ${steps}'`);
  const seen = async (): Promise<string[]> =>
    (JSON.parse(await old.weft("connections", "--format", "json")) as Row[])
      .filter(({ Protocol }) => Protocol === "tcp")
      .map(({ Client, Server, Port, Summed, Cause }) => `${Client} ${Server} ${Port} ${Summed?.Connections} ${Summed?.Failures} ${Cause}`)
      .sort();
  await expect
    .poll(seen, { timeout: SLOW_MS })
    .toEqual(["app 203.0.113.1 25 0 1 no answer", "app api.example 443 3 0 ", "app api.example 444 0 2 port closed"]);

  // The programs see none of WireGuard's own packets.
  await run(`echo ${Buffer.from(WIREGUARD).toString("base64")} | base64 -d | sh`);
  const inVpn = `echo $$ >${VPN_SCOPE}/cgroup.procs; exec nsenter --net=/run/netns/n2`;
  await run(`nsenter --net=/run/netns/n2 sh -c '${inVpn} sleep 9999' &`);
  await run(`sh -c '${inVpn} python3 -I -S ${CALLS} tcp,10.64.0.1,444'`);
  const recorded = (): Promise<string> =>
    old.weft("connections", "--since", "1h", "vpn", "--format", "{{.Server}} {{.Port}}/{{.Protocol}} {{.Result}} {{.Tunnelled}}");
  await expect.poll(recorded, { timeout: SLOW_MS }).toBe("10.64.0.1 444/tcp port closed true\n10.98.0.1 51821/udp ok false");

  const attached = async (): Promise<number> => Number(await run(`python3 -I -S ${CALLS} attached ${SLICE}`));
  expect(await attached()).toBe(2);
  await run("kill -9 $(cat /run/pid)");
  await expect.poll(attached, { timeout: SLOW_MS }).toBe(0);
});
