// The package and Docker on stock Debian, for an ordinary user: access, conversion of a project, the journal, a dockerd like that of
// Ubuntu's snap, and the removal. Each test continues where the last one ended.

import { afterAll, beforeAll, describe, expect, it, vi } from "vitest";
import { Lab } from "../support/hosts.ts";
import { diagnosed } from "../support/status.ts";
import { StockLan } from "../support/stock/stock-lan.ts";
import { StockMachine } from "../support/stock/stock-machine.ts";
import { warningsOf } from "../support/stock/stock-projects.ts";

vi.setConfig({ testTimeout: 300_000, hookTimeout: 300_000 });

const SOON = { timeout: 60_000, interval: 250 };
const DOMAIN = "shop.example.com";
const SERVICES = `services:
  web: { image: nginx, restart: unless-stopped, labels: { weft.domain: ${DOMAIN} } }
`;
const ON_WEFT = `${SERVICES}networks:
  default: { driver: weft }
`;

const lab = new Lab();
let lan: StockLan;
let host: StockMachine;

const output = async (command: string): Promise<string> => (await host.type(command)).output;
const socketGroup = (): Promise<string> => host.must("stat --format=%G /run/weft/weft.sock");
const siteOpens = (): Promise<void> => expect.poll(() => lan.visit(`https://${DOMAIN}/`), SOON).toBe("hello 200");
/** All boots of a test machine have one boot id, so `--boot` wouldn't leave out the earlier ones. */
const warningsSince = (timeMs: number): Promise<string> =>
  host.must(`sudo journalctl --quiet --since=@${timeMs / 1000} --priority=warning --output=cat _SYSTEMD_UNIT=weft.service`);
const doors = async (): Promise<string> => await output("cat /proc/[0-9]*/comm 2>/dev/null | grep -cx caddy");

/** Runs the commands that a message has between backquotes. */
async function follow(message: string, folder = "."): Promise<void> {
  const commands = Array.from(message.matchAll(/`(docker [^`]+)`/g), ([, command]) => command);
  expect(commands).not.toEqual([]);
  await host.must(`cd ${folder} && ${commands.join(" && ")}`);
}

beforeAll(async () => {
  lan = await StockLan.start(lab);
  host = await StockMachine.boot(lan, "server");
  await lan.point(DOMAIN, host.address);
  await host.installWeft();
});
afterAll(() => lab.dispose());

describe("the group docker", () => {
  it("has no access without Docker, whether it exists or not", async () => {
    expect(await output("weft status")).toMatch(/no permission .*: run as root$/);
    await host.must("sudo groupadd --system docker && sudo usermod -aG docker $USER && sudo systemctl restart weft");
    expect(await output("weft status")).toMatch(/no permission .*: run as root$/);
  });

  it("can use Weft once Docker is installed, without a restart of the daemon", async () => {
    const pid = await host.must("systemctl show --property=MainPID weft");
    await host.installDocker();
    expect(await host.must("weft status")).toMatch(/^state +serving/);
    await host.must("weft network create lab && weft ps && weft doctor");
    expect(await host.must("systemctl show --property=MainPID weft")).toBe(pid);
  });

  it("needs sudo to start a program, and reads its log without typing that", async () => {
    expect(await output("weft run --name job -- echo done")).toBe(
      "weft: weft run needs root, because only root can enter a sandbox: run it with sudo",
    );
    await host.must("sudo weft run -d --name job --network lab -- echo done");
    expect(await host.must("weft logs --follow job")).toBe("done");
  });

  it("starts a program with sudo when a laptop asks", async () => {
    expect(await host.must("weft --over-ssh run --rm -i -- id -u </dev/null")).toMatch(/ready.0$/);
  });

  it("keeps a member's own daemon, even while that is stopped", async () => {
    await host.must("mkdir -p .local/share/weft/state");
    expect(await output("weft ps")).toContain("`weft daemon --rootless`");
    await host.must("rm -r .local/share/weft");
  });

  it("is kept out by the setting", async () => {
    await host.addSettings({ docker: { groupAccess: false } });
    await host.must("sudo systemctl restart weft");
    expect(await socketGroup()).toBe("root");
    await host.addSettings({ docker: {} });
    await host.must("sudo systemctl restart weft");
    expect(await socketGroup()).toBe("docker");
  });
});

it("tells how to convert a running project", async () => {
  await host.write("shop/compose.yaml", SERVICES);
  await host.must("cd shop && docker compose up -d");
  await host.write("shop/compose.yaml", ON_WEFT);
  await host.must("cd shop && docker compose up -d");
  const advice = /^warning.*isn't on a Weft network: run `(.*)`/m;
  await expect.poll(() => output("weft status"), SOON).toMatch(advice);
  await host.must(`echo y | ${advice.exec(await output("weft status"))![1]}`);
  await siteOpens();
});

it("doesn't start Docker again through systemd's socket while Docker stops, or afterwards", async () => {
  // SIGTERM only makes this program unhealthy. So Docker takes seconds to stop, and Weft keeps wanting to ask for the container's state.
  const program = `sh -c 'trap "touch /ended" TERM; while :; do sleep 0.2; done'`;
  const health = "--health-cmd 'test ! -e /ended' --health-interval 200ms --health-retries 1";
  await host.must(`docker run -d --name slow --stop-timeout 4 ${health} --network shop_default busybox ${program}`);
  // Any client's connection starts Docker again if dockerd hasn't accepted it yet, so Weft's questions about the start come first.
  await expect.poll(() => host.must("docker inspect --format '{{.State.Health.Status}}' slow"), SOON).toBe("healthy");
  await expect.poll(() => host.must("weft ps"), SOON).toContain("slow");
  await host.must("sudo systemctl stop docker");
  // Weft repeats a failed question after 0.5 s.
  const waiting = await host.must("sleep 2; sudo ss -Hxl src /run/docker.sock | awk '{ print $3 }'");
  const state = await output("systemctl is-active docker");
  await host.must("docker rm --force slow");
  expect([waiting, state]).toEqual(["0", "inactive"]);
  await siteOpens();
});

describe("the journal", () => {
  it("has no warning after a reboot", async () => {
    const startedMs = Date.now();
    await host.system.reboot();
    expect(await host.must("weft ps --all")).toContain("job");
    await siteOpens();
    expect(await warningsSince(startedMs)).toBe("");
  });

  it("has warnings with their priority", async () => {
    const path = `/var/lib/weft/netns/${(await host.must("weft inspect --format '{{.Id}}' job")).slice(0, 12)}`;
    await host.must(`sudo systemctl stop weft && sudo umount ${path} && sudo systemctl start weft`);
    await expect.poll(() => warningsSince(0), SOON).toMatch(/^WARN +the namespace of a sandbox was missing.* sandbox=job$/m);
  });
});

it("leaves its ports to a proxy that is redeployed, until the user hands them over", async () => {
  const status = (): Promise<string> => host.must("weft status | tr -s '\\n ' ' '");
  await host.must("cd shop && docker compose down");
  await expect.poll(doors, SOON).toBe("0");
  await host.write("proxy/compose.yaml", 'services: { proxy: { image: nginx, ports: ["80:80", "443:80"] } }');
  await host.must("cd proxy && docker compose up -d && cd ../shop && docker compose up -d");
  await expect.poll(status, SOON).toContain("address already in use");
  await host.must("cd proxy && docker compose down");
  await expect.poll(status, SOON).toContain("another program was using it");
  await host.must("cd proxy && docker compose up -d && docker compose down");
  await expect.poll(status, SOON).toContain("To take them now");
  await host.must(`echo y | ${/To take them now, run `(.*?)`/.exec(await status())![1]}`);
  await siteOpens();
  expect(await host.must("sudo ss -Hlntp sport = :443")).toContain('(("weft",');
});

describe("a dockerd with private mounts and its pid file elsewhere", () => {
  const LIKE_THE_SNAP = `[Service]
ExecStart=
ExecStart=/usr/bin/unshare --mount --propagation slave /usr/sbin/dockerd -H fd:// --exec-root /run/snap.docker --pidfile /run/snap.docker/docker.pid
`;

  it("has containers with domains and the fast path, also after a restart of Weft", async () => {
    await host.must("cd shop && docker compose down");
    await host.write("snap.conf", LIKE_THE_SNAP);
    // Without the host's containerd, dockerd starts its own, with the same mounts.
    await host.must(`sudo sh -ec 'install -D snap.conf /etc/systemd/system/docker.service.d/snap.conf
      systemctl stop docker containerd; systemctl mask containerd; mkdir -p /run/snap.docker; systemctl start docker'`);
    await host.must("test ! -e /run/docker.pid && cd shop && docker compose up -d");
    await siteOpens();
    const key = await host.must("docker inspect --format '{{.NetworkSettings.SandboxKey}}' shop-web-1");
    expect(await host.must(`sudo stat --file-system --format=%T ${key}`)).not.toBe("nsfs");
    expect(await host.must("docker exec shop-web-1 ip -o link")).toMatch(/eth0@/);
    await host.must("sudo systemctl restart weft");
    await siteOpens();
    expect(await warningsOf(host)).toEqual([]);
    expect(await host.must("sudo weft doctor")).toContain("a container of Docker");
  });

  it("is named in a warning if Weft can't find it", async () => {
    // Weft only takes root's process with this name for Docker.
    await host.must(`sudo sh -ec 'cp /usr/sbin/dockerd /usr/sbin/engine; sed -i s,sbin/dockerd,sbin/engine, /etc/systemd/system/docker.service.d/snap.conf
      systemctl daemon-reload; systemctl reset-failed docker; systemctl restart docker'`);
    await expect
      .poll(() => output("sudo weft status"), SOON)
      .toContain("container shop-web-1 has its network namespace where Weft can't see it");
    await host.must(`sudo sh -ec 'sed -i s,sbin/engine,sbin/dockerd, /etc/systemd/system/docker.service.d/snap.conf
      systemctl daemon-reload; systemctl reset-failed docker; systemctl restart docker'`);
    await siteOpens();
    expect(await diagnosed(host, "container-hidden")).toEqual([]);
  });
});

describe("the removal", () => {
  it("is refused while Docker's networks use Weft, and harms nothing", async () => {
    await host.must("docker network create --driver weft spare");
    const refused = await host.type("sudo apt-get purge --yes weft");
    expect(refused.code).not.toBe(0);
    expect(refused.output).toContain("shop_default: run `docker compose --project-name shop stop; docker network rm shop_default`");
    expect(refused.output).toContain("`docker network rm spare; docker network create spare`");
    expect(await host.must("test -x /usr/lib/weft/bin/caddy && weft status")).toMatch(/^state +serving/);
    await siteOpens();
  });

  it("of weft-caddy alone isn't refused", async () => {
    await host.must("sudo apt-mark install weft && sudo dpkg --remove weft-caddy && sudo dpkg --install build/packages/weft-caddy*.deb");
  });

  it("goes ahead once the daemon is stopped, names what it cuts off, and stops the front door", async () => {
    expect(await doors()).not.toBe("0");
    await host.must("sudo systemctl stop weft.service weft.socket weft-docker.socket");
    const said = await host.must("sudo apt-get remove --yes weft");
    expect(said).toContain("have lost their Weft networks: shop-web-1");
    expect(said).toContain("shop_default: run");
    expect(await doors()).toBe("0");
    await host.must("sudo apt-get install --yes ./build/packages/weft*.deb");
    await siteOpens();
  });

  it("succeeds after the commands that it names, and purges the networks that Weft created in Docker", async () => {
    await host.must("weft network create --docker shared");
    await expect.poll(() => output("docker network ls"), SOON).toContain("shared");
    await host.must("docker run --detach --name guest --network shop_default busybox");
    // Both packages may name them.
    const said = [...new Set((await output("sudo apt-get purge --yes weft")).split(/\r?\n/))].join("\n");
    const [removing = "", keeping = ""] = said.split("To keep a project");
    await follow(removing);
    await host.write("shop/compose.yaml", SERVICES);
    await follow(keeping, "shop");
    await host.must("sudo apt-get purge --yes weft");
    expect(await host.must("docker run --rm --network shop_default busybox wget -qO- http://web/")).toBe("hello");
    expect(await host.must("docker network ls --quiet --filter driver=weft")).toBe("");
    await host.must("docker run --rm --network spare busybox true && docker network rm spare");
  });

  it("is also refused with another state directory, which a purge leaves and names", async () => {
    await host.prepareWeft();
    await host.addSettings({ stateDir: "/srv/weft" });
    await host.must("sudo apt-get install --yes -o Dpkg::Options::=--force-confold ./build/packages/weft*.deb");
    await host.must("docker network create --driver weft spare");
    const refused = await host.type("sudo apt-get purge --yes weft");
    expect(refused.code).not.toBe(0);
    expect(refused.output).toContain("`docker network rm spare; docker network create spare`");
    await host.must("test -x /usr/lib/weft/bin/caddy && docker network rm spare");
    expect(await host.must("sudo apt-get purge --yes weft")).toContain("the state directory /srv/weft stays");
    await host.must("sudo test -f /srv/weft/store.lmdb");
  });
});
