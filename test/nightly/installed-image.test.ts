// The image with packaging/compose.yaml, on a host that only has Docker.

import { expect, it } from "vitest";
import { expectRemedy, fromStatus } from "../support/diagnostics.ts";
import { OLD_CPU, wrapNode } from "../support/failures/old-cpu.ts";
import { diagnosedIn } from "../support/status.ts";
import { installationJourney, WAITING } from "../support/stock/installation-journey.ts";
import { BY_COMPOSE } from "../support/stock/installations.ts";
import { FOR_NODE } from "../support/stock/stock-systems.ts";

installationJourney(BY_COMPOSE, (machine, expectShop) => {
  it("has the fast path, and says how to write a project's files without the host's command", async () => {
    const a = machine();
    expect(await a.must("weft info")).toMatch(/known flows +in the kernel/);
    const [, weft] = /with `(docker run .*)`/.exec((await a.type("docker exec weft weft policy suggest shop --write")).output)!;
    await a.must(`cd shop && ${weft} policy suggest shop --write && rm -f compose.override.yaml`);
  });

  it("doesn't claim to observe without the Compose file", async () => {
    const a = machine();
    await a.must("docker run -d --name bare --privileged weft && docker exec bare weft status --wait 90s");
    for (const words of ["observe on", "connections", "doctor"])
      expect((await a.type(`docker exec bare weft ${words}`)).output.replace(/\s+/g, " ")).toContain("can't see the host's Docker");
    await a.must("docker rm -f bare");
  });

  it("runs with the last settings that worked after a typo", async () => {
    const a = machine();
    const status = async (): Promise<string> => (await a.type("weft status")).output.replace(/\s+/g, " ");
    await a.must("sudo sed -i s/acme/amce/ /etc/weft/weft.json && docker restart weft");
    await expect.poll(status, WAITING).toMatch(/last settings that worked.*amce.*docker restart weft/);
    await a.must("sudo sed -i s/amce/acme/ /etc/weft/weft.json && docker restart weft && weft status --wait 90s");
    expect(diagnosedIn(await a.must("weft status --format json"), "settings-refused")).toEqual([]);
  });

  it("names a CPU without SSE4.1, and stays up to say so", async () => {
    const a = machine();
    const node = "/usr/bin/node";
    await a.must(`docker cp weft:${node} real && ${wrapNode(`${node}.real`, "wrapper")}`);
    await a.must(`docker stop weft && docker cp real weft:${node}.real && docker cp wrapper weft:${node} && docker start weft`);
    await expect.poll(() => a.must("docker logs -n 1 weft 2>&1"), WAITING).toMatch(OLD_CPU);
    for (const words of ["status --wait 1h", "doctor"]) expect((await a.type(`weft ${words}`)).output).toMatch(OLD_CPU);
    expect(await a.must("docker inspect --format '{{.State.Status}} {{.RestartCount}}' weft")).toBe("running 0");
    await a.must("docker stop weft");
    expect(await a.must("docker inspect --format '{{.State.ExitCode}}' weft")).toBe("78");
    await a.must(`docker cp real weft:${node} && rm real wrapper && docker start weft && weft status --wait 90s`);
  });

  it("starts the containers that a backup script has tried to start before it", async () => {
    const a = machine();
    expect((await a.type("docker stop -t 1 shop-web-1; docker stop weft; docker start shop-web-1 weft")).output).toContain(
      "failed to start",
    );
    await expect.poll(() => a.must("docker ps --format '{{.Names}}'"), WAITING).toContain("shop-web-1");
  });

  it("keeps the Debian package from being installed beside it", async () => {
    const [weft] = await machine().copyPackages();
    await machine().install(...FOR_NODE);
    expect((await machine().type(`sudo dpkg --unpack ${weft}`)).output).toContain("already runs in a container");
  });

  it("works beside a set of a newer nftables, like fail2ban's", async () => {
    const a = machine();
    await a.install("nftables");
    await a.must("sudo nft 'add table inet f2b; add set inet f2b banned { type ipv4_addr; }; delete table inet weft'");
    await a.must("docker restart weft && weft status --wait 90s");
    expect(await a.must("sudo nft list tables")).toContain("inet weft");
    await expect.poll(async () => (await a.type("weft doctor")).output, WAITING).toContain("no problems");
  });

  it("hands the running project over to the package and back, and keeps its state when the package is purged", async () => {
    const a = machine();
    const packages = (await a.copyPackages()).join(" ");
    await a.must("docker compose -p weft down");
    await a.must(`sudo apt install --yes -o Dpkg::Options::=--force-confold ${packages}`);
    await expectShop();
    await a.must("sudo systemctl disable --now weft weft.socket weft-docker.socket && sudo apt remove --yes weft weft-caddy");
    await a.must("sudo docker compose -f /root/weft.yaml up -d && docker exec weft weft status --wait 90s && weft status");
    await a.must("docker stop weft");
    expect(await a.must("sudo apt purge --yes weft weft-caddy")).toContain("the state in /var/lib/weft stays");
    await a.must("docker start weft");
    await expectShop();
  });

  it("names a web UI that has taken port 80 while it was stopped", async () => {
    const a = machine();
    await a.must("docker stop weft && docker run -d --name ui --network host nginx && docker restart weft && weft status --wait 90s");
    await expect.poll(() => a.must("weft status"), WAITING).toContain("gets no clients");
    await expectRemedy(
      "port-hides-program",
      async () => fromStatus(await a.must("weft status --format json")),
      async () => {
        expect(await a.must("sudo ss -lntup sport = :80")).toContain("httpd");
        await a.must("docker rm -f ui");
      },
    );
  });
});
