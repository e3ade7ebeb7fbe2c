// Weft's chain in Docker's firewall, with a real ufw: what the administrator has closed stays closed, and the advice opens one port.
import { afterAll, beforeAll, expect, it } from "vitest";
import { HOST_ADDRESS, OUTSIDE_ADDRESS } from "../../scripts/oracle/machine.mjs";
import { serverImage } from "../support/compose-project.ts";
import { type DockerHost, type DockerHosts, dockerHosts } from "../support/docker-hosts.ts";
import { succeeded } from "../support/engine-hosts.ts";
import { unpackPartner } from "../support/partners.ts";

const UFW = await unpackPartner("ufw", "debian12");
const SOON = { timeout: 30_000, interval: 300 };
// The package's own scripts would also copy these files. The machine's kernel settings and modules are the real machine's.
const INSTALL = `mkdir -p /run/ufw-layer/upper /run/ufw-layer/work
mount -t overlay -o lowerdir=/usr,upperdir=/run/ufw-layer/upper,workdir=/run/ufw-layer/work overlay /usr
for name in iptables ip6tables; do for end in "" -save -restore; do
  [ -e /usr/sbin/$name$end ] || ln -s "$(readlink -f "$(command -v iptables)")" /usr/sbin/$name$end
done; done
cd "$0/.."; cp -a --parents etc/ufw etc/default/ufw usr/sbin/ufw usr/share/ufw usr/lib/python3/dist-packages/ufw usr/lib/ufw /
cp /usr/share/ufw/iptables/*.rules /usr/share/ufw/ufw.conf /etc/ufw/
sed -i 's/^\\(IPT_SYSCTL\\|IPT_MODULES\\)=.*/\\1=/; s/^LOGLEVEL=.*/LOGLEVEL=off/' /etc/default/ufw /etc/ufw/ufw.conf`;

let world: DockerHosts;
let host: DockerHost;

const ufw = async (...argv: string[]): Promise<string> =>
  succeeded("ufw", argv, await host.machine.do(["/usr/bin/python3", "/usr/sbin/ufw", ...argv]));
const answers = async (port: number): Promise<boolean> =>
  (await host.machine.outside(["curl", "-sf", "-m", "2", "--noproxy", "*", `${HOST_ADDRESS}:${port}/hostname`])).code === 0;

beforeAll(async () => {
  world = await dockerHosts(1);
  host = world.hosts[0]!;
  await Promise.all([host.startWeft(), host.startDocker()]);
  await serverImage(host, "server", 80);
  succeeded("sh", [], await host.machine.do(["sh", "-ec", INSTALL, UFW]));
  await host.command("network", "create", "-d", "weft", "-o", "weft.gateway=true", "own");
  await host.command("run", "-d", "--name", "web", "--network", "own", "-p", "8080:80", "server");
  await host.command("run", "-d", "--network", "own", "-p", "5432:81", "server", "/bin/busybox", "httpd", "-f", "-p", "81", "-h", "/etc");
}, 180_000);
afterAll(() => world?.end());

it("closes Weft's ports when ufw starts, and keeps outbound traffic", async () => {
  await expect.poll(() => Promise.all([answers(8080), answers(5432)]), SOON).toEqual([true, true]);
  await ufw("--force", "enable");
  await expect.poll(() => Promise.all([answers(8080), answers(5432)]), SOON).toEqual([false, false]);
  expect(await host.try("exec", "web", "ping", "-c", "1", "-W", "5", OUTSIDE_ADDRESS)).toMatchObject({ code: 0 });
});

it("opens only that port with the command of `weft status`, and obeys a ban", async () => {
  const advice = async (): Promise<string> => /port 8080\/tcp [^`]*`ufw (route allow [^`]*)`/.exec(await host.weft("status"))?.[1] ?? "";
  await expect.poll(advice, SOON).not.toBe("");
  await ufw(...(await advice()).split(" "));
  await ufw("reload");
  expect([await answers(8080), await answers(5432)]).toEqual([true, false]);
  await expect.poll(advice, SOON).toBe("");
  await ufw("route", "insert", "1", "deny", "from", OUTSIDE_ADDRESS);
  expect(await answers(8080)).toBe(false);
});

it("wakes a container by its own port, which Docker opens past ufw", async () => {
  await ufw("route", "delete", "deny", "from", OUTSIDE_ADDRESS);
  await host.command("network", "create", "-d", "weft", "plain");
  const labels = ["-l", "weft.sleep=1s", "-l", "weft.wake-by=all"];
  await host.command("run", "-d", "--name", "app", "--network", "plain", "-p", "8081:80", ...labels, "server");
  await expect.poll(() => host.command("inspect", "-f", "{{.State.Status}}", "app"), SOON).toBe("exited");
  expect(await host.machine.outside(["curl", "-sf", "-m", "20", "--noproxy", "*", `${HOST_ADDRESS}:8081/hostname`])).toMatchObject({
    code: 0,
  });
});
