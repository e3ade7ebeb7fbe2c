// Observation on the oldest kernel that Weft supports, Linux 5.10, in a virtual machine. The cgroups are laid out as by Docker's systemd
// driver. Docker's API is a few files behind a web server, because dockerd takes too long under emulation.
import { afterAll, expect, test } from "vitest";
import { ROOT } from "../../src/base/paths.ts";
import type { Row } from "../../src/cli/connections/listing.ts";
import { eventually } from "../support/daemon.ts";
import { containerId } from "../support/docker/observed-docker.ts";
import { Lab } from "../support/hosts.ts";
import { oldestHost } from "../support/machines/oldest-host.ts";
import { SLOW_MS } from "../support/machines/system-guest.ts";

const CALLS = `${ROOT}/test/support/map/observed-calls.py`;
const SLICE = "/sys/fs/cgroup/system.slice";
const SCOPE = `${SLICE}/docker-${containerId(1)}.scope`;
const CONTAINERS = [{ Id: containerId(1), Names: ["/app"], State: "running", NetworkSettings: { Networks: { host: { NetworkID: "h" } } } }];
const DOCKER = `
import http.server, os, socketserver, time
class Api(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.wfile.write(b"HTTP/1.0 200 OK\\r\\n\\r\\n")
        if self.path.startswith("/events"): time.sleep(9999)
        self.wfile.write(b'[{"Id":"h","Name":"host","Driver":"host"}]' if self.path == "/networks" else b'${JSON.stringify(CONTAINERS)}')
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

  const attached = async (): Promise<number> => Number(await run(`python3 -I -S ${CALLS} attached ${SLICE}`));
  expect(await attached()).toBe(2);
  await run("kill -9 $(cat /run/pid)");
  await expect.poll(attached, { timeout: SLOW_MS }).toBe(0);
});
