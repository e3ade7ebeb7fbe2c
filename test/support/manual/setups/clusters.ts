// What tests prepare for the pages on several hosts.
// @needs partner:etcd:newest
import { join } from "node:path";
import { expect } from "vitest";
import { unpackPartner } from "../../packages/partners.ts";
import { CLUSTER, cluster, onEach, pointed, WAITING, WORKERS } from "./preparations.ts";
import type { Action, Setups } from "./setup.ts";

const ADDRESSES = `
a$ echo '{ "underlayAddresses": ["192.0.2.1"] }' > /etc/weft/weft.json; systemctl restart weft
b$ echo '{ "underlayAddresses": ["192.0.2.2"] }' > /etc/weft/weft.json; systemctl restart weft
`;

const KEYS = "a$ weft cluster keys new > pair.key\n";

const docker: Action = onEach((machine) => machine.installDocker());

export const CLUSTERS: Setups = {
  "docs/clusters.md": {
    firstExample: {
      section: { heading: "A Compose project on two hosts", reason: "its preparation runs the commands of the first section" },
      before: { "one Compose project": docker, "Run `init` on the first": cluster, "Point the domain to `a`": pointed("shop.example.com") },
      async after([a, b]) {
        await expect.poll(() => b!.must("sudo docker exec shop-web-1 wget -qO- http://db:6379/"), WAITING).toBe("hello");
        // Only the container on b can answer now.
        await a.must("sudo docker stop shop-web-1 && sudo docker rm shop-web-1");
        await expect.poll(() => a.lan.visit("https://shop.example.com/"), WAITING).toBe("hello 200");
      },
    },
  },
  "docs/high-availability.md": {
    firstExample: {
      instead: {
        // Debian's newest etcd replaces the download.
        "curl -fL https://github.com/etcd-io/": async (machines) => {
          const program = machines[0].system.give(join(await unpackPartner("etcd", "newest"), "bin/etcd"));
          for (const { system } of machines) await system.must("install", program, "/usr/local/bin");
        },
      },
    },
    assumed: {
      "In an existing cluster": WORKERS,
      "After the loss of most managers": `${WORKERS}$ weft cluster store move managed-etcd
$ weft node promote b c
$ until [ "$(weft cluster store status | grep -c ^member)" = 3 ]; do :; done
b$ systemctl stop weft.socket weft
c$ systemctl stop weft.socket weft
$ until weft cluster store status | grep -q 'served here  no'; do :; done
`,
      // The command works on managers, so that b knows of its promotion then.
      "When the leader is lost": `${WORKERS}$ weft node promote b
b$ until weft cluster store backup b.json; do :; done
$ systemctl stop weft.socket weft
`,
      "Replacing the cluster's key": WORKERS,
    },
  },
  "docs/encryption.md": {
    firstExample: {
      before: { "a Compose project's network": docker, "In a [cluster](clusters.md)": cluster },
      after: async ([a]) =>
        expect(JSON.parse(await a.must("sudo weft network inspect shop_default"))[0].Options).toHaveProperty("encrypted", ""),
    },
    assumed: { "Encrypted networks": CLUSTER },
  },
  "docs/peers.md": {
    firstExample: {
      before: {
        "give each host its own address": onEach(async (machine) => {
          await machine.addSettings({ underlayAddresses: [machine.address] });
          await machine.must("sudo systemctl restart weft");
        }),
      },
    },
    assumed: {
      "Two hosts with Weft": ADDRESSES,
      "Behind a NAT": ADDRESSES + KEYS,
      VXLAN: `${ADDRESSES}c$ systemctl stop weft.socket weft\n`,
    },
  },
  "docs/routes.md": {
    firstExample: {
      before: { "run `docker compose up -d`": docker },
      async after([a]) {
        await a.lan.router.ip(`route add 10.2.0.0/24 via ${a.address}`);
        await expect.poll(() => a.lan.visit("http://10.2.0.10/"), WAITING).toBe("hello 200");
        await a.system.must("sh", "-c", "cd /share && docker compose down && docker compose up -d");
        expect(await a.must("sudo weft route ls")).not.toContain("exposed");
      },
    },
    assumed: { "Reach containers by address": "$ weft network create --subnet 10.2.0.0/24 shop_default\n" },
  },
};
