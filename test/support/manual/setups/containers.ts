// What tests prepare for the pages on containers and their networks.

import { expect } from "vitest";
import { pull } from "../../apps/images.ts";
import { importImages } from "../../stock/stock-images.ts";
import { INTERNET, ROUTER } from "../../stock/stock-lan.ts";
import type { StockMachine } from "../../stock/stock-machine.ts";
import { exampleOf } from "../pages.ts";
import { IPV6 } from "./ipv6.ts";
import { PI_HOLE } from "./pi-hole.ts";
import { CLUSTER, composeUp, pointed, WAITING } from "./preparations.ts";
import type { Action, Setups } from "./setup.ts";

const SWARM = `
$ echo '{ "cluster.port": 7956, "vxlanPort": 4790 }' > /etc/weft/weft.json; systemctl restart weft; systemctl restart docker
$ weft cluster init
$ weft network create -d overlay shop
$ docker swarm init --advertise-addr 192.0.2.1
`;

const withDocker: Action = ([a]) => a.installDocker();

/** BusyBox stands in for gluetun. */
async function expectVpnSidecar(a: StockMachine): Promise<void> {
  await a.lan.point("app.example.com", a.address);
  await a.write("vpn/compose.yaml", exampleOf("docker.md", "A VPN sidecar")[0]!.text.replace("from=lan", `from=${ROUTER}`));
  await a.must("cd vpn && touch vpn.env && docker tag adminer qmcgaw/gluetun && docker compose up -d");
  await expect.poll(() => a.lan.visit("https://app.example.com/"), WAITING).toBe("hello 200");
  await a.type(`docker exec vpn-app-1 wget -qO- http://${INTERNET}/`);
  await expect.poll(() => a.must("weft drops vpn/vpn"), WAITING).toContain(`${INTERNET}:80`);
}

export const CONTAINERS: Setups = {
  "docs/docker.md": {
    firstExample: {
      asUser: true,
      before: { "# Docker": withDocker, "Point the domain's DNS record to the host": pointed("shop.example.com") },
      async after([a]) {
        await expect.poll(() => a.lan.visit("https://shop.example.com/"), WAITING).toBe("hello 200");
        await a.must("docker exec shop-web-2 sh -c 'echo second > /www/index.html'");
        for (const page of ["second 200", "hello 200"])
          await expect.poll(() => a.lan.visit("https://shop.example.com/"), WAITING).toBe(page);
        expect(await a.must("docker exec shop-db-1 wget -qO- http://shop-web/")).toMatch(/^(hello|second)$/);
        await expectVpnSidecar(a);
      },
    },
    assumed: { Docker: composeUp("docker.md"), "Several hosts": CLUSTER, "Swarm services": SWARM },
    hasDocker: true,
  },
  // test/nightly/docker-domains-side-ways.test.ts runs the example of a tunnel.
  "docs/behind-a-proxy.md": {
    firstExample: {
      asUser: true,
      before: {
        "Docker's bridge": withDocker,
        "image: traefik": ([a]) => pull(a, "traefik"),
        "wiki.example.com": pointed("wiki.example.com"),
      },
      async after([a]) {
        await expect.poll(() => a.lan.visit("http://wiki.example.com/"), WAITING).toBe("hello 200");
        expect((await a.type("docker compose exec -T wiki wget -qO- http://traefik/")).output).toMatch(/can't connect|bad address/);
        expect((await a.type("docker run --rm --network proxy busybox wget -qO- http://wiki/")).output).toContain("can't connect");
      },
    },
    hasDocker: true,
  },
  // test/nightly/docker-converting.test.ts checks what this page promises.
  "docs/converting.md": {
    firstExample: { asUser: true, before: { "Docker's bridge": withDocker } },
    assumed: { "Converting a Compose project": composeUp("converting.md") },
    hasDocker: true,
  },
  "docs/projects.md": {
    firstExample: {
      asUser: true,
      before: { "# Compose projects": withDocker, "weft.domain: shop.example.com": pointed("shop.example.com") },
      after: ([a]) => expect.poll(() => a.lan.visit("https://shop.example.com/"), WAITING).toBe("hello 200"),
    },
  },
  "docs/dns.md": {
    firstExample: { asUser: true, before: { "docker compose up -d": withDocker } },
    assumed: { DNS: composeUp("dns.md") },
    hasDocker: true,
  },
  "docs/networks.md": {
    firstExample: {
      asUser: true,
      before: { "Containers on the same network": withDocker },
      async after([a]) {
        await expect.poll(() => a.lan.visit(`http://${a.address}:8080/`), WAITING).toBe("hello 200");
        expect(await a.must("docker exec shop-web-1 wget -qO- http://db:6379/")).toBe("hello");
        const ping = (client: string, to: string): Promise<object> => a.type(`docker ${client} ping -c 1 -W 2 ${to}`);
        const db = await a.must("docker inspect --format '{{.NetworkSettings.Networks.shop_back.IPAddress}}' shop-db-1");
        expect(await ping("exec shop-web-1", db)).toMatchObject({ code: 0 });
        expect(await ping("run --rm --network shop_front busybox", db)).toMatchObject({ code: 1 });
        expect(await ping("exec shop-web-1", INTERNET)).toMatchObject({ code: 0 });
        expect(await ping("exec shop-db-1", INTERNET)).toMatchObject({ code: 1 });
      },
    },
    assumed: { "Routed networks": CLUSTER },
  },
  "docs/labels.md": {
    firstExample: {
      asUser: true,
      before: { "a Compose file": withDocker },
      async after([a]) {
        await expect.poll(() => a.lan.visit(`http://${a.address}/`, "--header", "Host: shop.internal"), WAITING).toBe("hello 200");
        expect(await a.must("docker exec shop-web-1 cat /sys/class/net/eth0/mtu")).toBe("1400");
        expect(await a.type(`docker exec shop-web-1 ping -c 1 -W 2 ${INTERNET}`)).toMatchObject({ code: 1 });
      },
    },
  },
  "docs/pi-hole.md": { firstExample: PI_HOLE },
  "docs/ipv6.md": { firstExample: IPV6 },
  "docs/macvlan.md": {
    firstExample: {
      asUser: true,
      before: { "a container appears as a separate machine": withDocker },
      async after([a]) {
        await expect.poll(() => a.lan.visit("http://192.0.2.200/"), WAITING).toBe("hello 200");
        for (const { command } of exampleOf("macvlan.md", "Reaching containers from the host")[0]!.steps) await a.must(`sudo ${command}`);
        await expect.poll(() => a.type("curl -sS --max-time 2 http://192.0.2.200/"), WAITING).toEqual({ code: 0, output: "hello" });
      },
    },
  },
  "docs/podman-and-containerd.md": {
    firstExample: {
      before: {
        "## podman": async ([a]) => {
          // crun fails in a nested machine if the outer one has cgroup v1.
          await a.install("podman", "runc");
          await a.system.must("sh", "-c", importImages("podman"));
        },
      },
      after: async ([a]) => expect(await a.must("sudo weft run --rm --network shop -- curl -sS http://db:6379/")).toBe("hello"),
    },
  },
};
