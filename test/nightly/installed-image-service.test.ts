// Weft's container in the place of a service: its command on the host, and Docker's stops and starts in a cluster. Each test continues
// where the last one ended.
// @reads docs/install.md

import { afterAll, beforeAll, describe, expect, it, onTestFailed, vi } from "vitest";
import { Lab } from "../support/hosts.ts";
import { WAITING } from "../support/stock/installation-journey.ts";
import { BY_COMPOSE } from "../support/stock/installations.ts";
import { StockLan } from "../support/stock/stock-lan.ts";
import { StockMachine } from "../support/stock/stock-machine.ts";
import { CLUSTER } from "../support/stock/stock-shop.ts";
import { wording } from "../support/wording.ts";

vi.setConfig({ testTimeout: 420_000, hookTimeout: 420_000 });
const lab = new Lab();
let a: StockMachine;

beforeAll(async () => {
  a = await StockMachine.boot(await StockLan.start(lab), "a", { hasCgroupV2: true });
  await a.installDocker();
  await BY_COMPOSE.install(a);
});
afterAll(() => lab.dispose());

describe("the command on the host", () => {
  const SERVING = /^state +serving/m;

  it("works with sudo, cron's environment and pipes", async () => {
    expect(await a.must("sudo weft status")).toMatch(SERVING);
    expect(await a.must("env -i PATH=/usr/bin:/bin sh -c 'weft status' </dev/null")).toMatch(SERVING);
    expect(await a.must("DOCKER_CONTEXT=elsewhere weft status | cat -v")).not.toContain("^M");
    expect(await a.must("echo y | weft network prune")).not.toContain(wording("src/cli/network.ts", "has been cancelled"));
    expect(await a.type("weft inspect nothing 2>/dev/null >/dev/null")).toEqual({ code: 1, output: "" });
  });

  it("has a terminal only if all its streams have one", async () => {
    const inTerminal = (line: string): Promise<string> => a.must(`script -qec '${line}' /dev/null </dev/null`);
    const hasTerminal = async (rest: string): Promise<boolean> => {
      await inTerminal(
        `weft events ${rest} & until pgrep -f "[s]tart.cjs events" >pid; do sleep 0.1; done; ps -o tty= $(cat pid) >tty; kill $!`,
      );
      return (await a.must("cat tty")).startsWith("pts");
    };
    // The terminal may echo the end of script's input.
    expect(await inTerminal("weft status")).toMatch(/state +serving/);
    expect(await inTerminal("weft status | cat -v")).not.toContain("^M");
    expect(await hasTerminal("</dev/tty")).toBe(true);
    await expect.poll(async () => (await a.type("pgrep -f '[s]tart.cjs events'")).output, WAITING).toBe("");
    expect(await hasTerminal("</dev/tty >events")).toBe(false);
  });

  it("ends with its caller", async () => {
    const running = async (): Promise<string> => (await a.type("pgrep -f '[s]tart.cjs events'")).output;
    await expect.poll(running, WAITING).toBe("");
    const caller = await a.must("weft events >/dev/null 2>&1 & echo $!");
    await expect.poll(running, WAITING).not.toBe("");
    await a.must(`kill -9 ${caller}`);
    await expect.poll(running, WAITING).toBe("");
  });

  it("serves ssh's commands and -H, also through sudo", async () => {
    await a.install("openssh-server");
    const [deb] = await a.copyPackages();
    await a.must(`dpkg-deb -x ${deb} laptop && ssh-keygen -q -t ed25519 -N '' -f ~/.ssh/id_ed25519`);
    await a.must("sudo useradd -m -G sudo admin && sudo useradd -m guest && ssh-keyscan localhost >.ssh/known_hosts");
    for (const user of ["me", "admin", "guest"]) await a.must(`sudo install -D -m 644 .ssh/id_ed25519.pub ~${user}/.ssh/authorized_keys`);
    const laptop = "laptop/usr/lib/weft/bin/weft";
    expect(await a.must("ssh localhost weft status")).toMatch(SERVING);
    for (const user of ["me", "admin"]) expect(await a.must(`${laptop} -H ${user}@localhost status`)).toMatch(SERVING);
    expect((await a.type(`${laptop} -H guest@localhost status`)).output).toContain("guest may not use Docker");
    await a.must(`${laptop} map -H localhost >map.log 2>&1 &`);
    await expect.poll(() => a.must("cat map.log"), WAITING).toMatch(/http:\/\/(127.0.0.1|localhost)/);
  });

  it("says that the container is stopped, and leaves another program's command alone", async () => {
    await a.must("docker stop weft");
    expect(await a.type("weft status")).toEqual({ code: 1, output: "weft: Weft's container isn't running: run `docker start weft`" });
    await a.must("sudo mv /usr/bin/weft /root/command && echo other | sudo tee /usr/local/bin/weft");
    await a.must("docker start weft && docker exec weft weft status --wait 90s");
    expect(await a.must("cat /usr/local/bin/weft; test ! -e /usr/bin/weft")).toBe("other");
    expect(await a.must("docker logs weft")).toContain("/usr/local/bin/weft belongs to something else");
    await a.must("sudo rm /usr/local/bin/weft && docker restart weft && docker exec weft weft status --wait 90s && weft status");
  });
});

describe("Docker's stops and starts in a cluster", () => {
  /** How long Docker waits for a plugin that doesn't answer. */
  const ONE_WAIT_MS = 15_000;
  const SPEC = "/etc/docker/plugins/weft.spec";
  // `slow` ignores SIGTERM, for longer than Docker's default of 10 s.
  const project = (network: string): string => `
services:
  web: { image: nginx, restart: unless-stopped, networks: [one, two] }
  db: { image: postgres, restart: always, networks: [two, three], deploy: { replicas: 3 } }
  sidecar: { image: redis, restart: unless-stopped, network_mode: "service:web" }
  slow: { image: busybox, restart: unless-stopped, networks: [three], command: sleep 1d, stop_grace_period: 12s }
networks: { one: ${network}, two: ${network}, three: ${network} }
`;
  const waits = async (): Promise<number> =>
    Number((await a.type("sudo journalctl -b -u docker | grep -cE 'Unable to (locate|connect to) plugin'")).output);

  async function timed(work: () => Promise<unknown>): Promise<number> {
    const startMs = performance.now();
    await work();
    return Math.round(performance.now() - startMs);
  }

  /** Returns how long an unrelated site on Docker's own bridge was down. */
  function siteOutageMs(stop: () => Promise<unknown>): Promise<number> {
    onTestFailed(async () => console.log((await a.type("docker ps -a; docker logs -n 40 weft; sudo journalctl -u docker -n 60")).output));
    return timed(async () => {
      await stop();
      await expect.poll(async () => (await a.type("curl -sm 2 localhost:8080")).output, { ...WAITING, interval: 200 }).toBe("hello");
    });
  }

  /** The same, and waits until the whole project works again. */
  async function outageMs(stop: () => Promise<unknown>): Promise<number> {
    const ms = await siteOutageMs(stop);
    await expect.poll(async () => (await a.type("docker ps -q --filter name=shop- | wc -l")).output, WAITING).toBe("6");
    const fromSidecar = "docker exec shop-sidecar-1 timeout 5 wget -qO- http://db:5432";
    await expect.poll(async () => (await a.type(fromSidecar)).output, WAITING).toBe("hello");
    return ms;
  }
  const restart = (): Promise<string> => a.must("sudo systemctl reset-failed docker && sudo systemctl restart docker");
  let controlMs: number;

  beforeAll(async () => {
    await a.must("weft cluster init && docker run -d --restart always -p 8080:80 nginx");
    await a.write("shop/compose.yaml", project("{}"));
    await a.must("cd shop && docker compose up -d");
  });

  it("control: restarts with the project on Docker's bridges", async () => {
    // Docker itself may try the sidecar before its owner, and leave it stopped.
    controlMs = await siteOutageMs(restart);
    await a.must(`test ! -e ${SPEC} && cd shop && docker compose down -t 0`);
    await a.write("shop/compose.yaml", project(CLUSTER));
    await a.must("cd shop && docker compose up -d");
  });

  it("keeps the user's files on the host", async () => {
    await a.must(
      "ln -s /tmp linked && weft cluster store backup linked/backup.json && sudo weft cluster store backup /var/backups/weft.json",
    );
    expect(await a.must("stat -c '%U %a' /tmp/backup.json /var/backups/weft.json")).toBe("me 600\nroot 600");
    await a.must("cd /tmp && weft cluster store restore backup.json");
    await a.must("weft cluster store backup /dev/shm/weft.json && weft cluster store restore <(cat /dev/shm/weft.json)");
    expect(await a.must("TOKEN=a=b weft run --rm -e TOKEN -- sh -c 'echo $TOKEN'")).toBe("a=b");
    await a.must("weft observe on && docker exec shop-sidecar-1 timeout 5 wget -qO- http://db:5432");
    await expect.poll(async () => (await a.type("cd shop && weft policy suggest shop --write")).output, WAITING).toContain("Wrote");
    expect(await a.must("stat -c %U shop/compose.override.yaml && rm shop/compose.override.yaml")).toBe("me");
    expect(await a.must("weft capture -q --duration 1s -w web.pcapng shop/web && stat -c %U web.pcapng")).toBe("me");
    expect((await a.type("cd shop && weft project convert")).output).toContain("convert the project by hand");
  });

  it("restarts as quickly with the project on the cluster's networks", async () => {
    const ms = await outageMs(restart);
    console.log(`the site was down for ${ms} ms, and for ${controlMs} ms in the control`);
    expect(await waits()).toBe(0);
    expect(ms).toBeLessThan(controlMs + ONE_WAIT_MS);
    // Docker has removed the endpoints while Weft was still there.
    expect(await a.must("sudo journalctl -b -u docker")).not.toMatch(/Removing stale sandbox|Failed to retrieve ipam driver to release/);
  });

  it("stops and upgrades Weft alone without waiting for the project", async () => {
    const lingered = (): Promise<string> => a.must("docker logs weft 2>&1 | grep -c 'Docker is stopping: serving' || true");
    const before = await lingered();
    expect(before).toBe("1");
    expect(await timed(() => a.must("docker stop weft"))).toBeLessThan(controlMs);
    expect(await lingered()).toBe(before);
    expect(await a.must("docker inspect --format '{{.State.ExitCode}}' weft")).toBe("0");
    await a.must("docker start weft && weft status --wait 90s");
    await BY_COMPOSE.upgrade(a);
    await a.must("weft status --wait 90s");
  });

  it.each(["reboot", "cutPower"] as const)("has Docker wait for nothing after %s", async (how) => {
    console.log(`${how}: the site was down for ${await outageMs(() => a.system[how]())} ms`);
    expect(await waits()).toBe(0);
  });

  it("control: Docker does wait without the spec file, which comes back", async () => {
    await a.must(`sudo rm ${SPEC}`);
    expect(await outageMs(restart)).toBeGreaterThan(3 * ONE_WAIT_MS);
    expect(await waits()).toBeGreaterThan(0);
    await expect.poll(async () => (await a.type(`test -e ${SPEC}`)).code, WAITING).toBe(0);
  });

  it("removes its files with the manual's lines", async () => {
    await expect(BY_COMPOSE.remove(a)).rejects.toThrow("containers still run on Weft's networks: shop-db-1");
    await a.must("sudo docker compose -f /root/weft.yaml up -d && weft status --wait 90s");
    await a.must("cd shop && docker compose down -t 0");
    await BY_COMPOSE.remove(a);
    expect(await a.must("find /usr/bin /usr/local/bin /etc/docker -name '*weft*'")).toBe("");
  });
});
