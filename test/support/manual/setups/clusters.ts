// What tests prepare for the pages on several hosts.
import { join } from "node:path";
import { unpackPartner } from "../../partners.ts";
import { CLUSTER, cluster, onEach, WORKERS } from "./preparations.ts";
import type { Setups } from "./setup.ts";

const ADDRESSES = `
a$ echo '{ "underlayAddresses": ["192.0.2.1"] }' > /etc/weft/weft.json; systemctl restart weft
b$ echo '{ "underlayAddresses": ["192.0.2.2"] }' > /etc/weft/weft.json; systemctl restart weft
`;

const IPV6 = "$ ip address add 2001:db8::1/64 dev eth0 nodad\n";

const KEYS = "a$ weft cluster keys new > pair.key\n";

export const CLUSTERS: Setups = {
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
      "Two managers without etcd": WORKERS,
      // The command works on managers, so that b knows of its promotion then.
      "When the leader is lost": `${WORKERS}$ weft node promote b
b$ until weft cluster store backup b.json; do :; done
$ systemctl stop weft.socket weft
`,
      "Moving the cluster state": WORKERS,
    },
  },
  "docs/encryption.md": {
    firstExample: { before: { "On a manager of a [cluster](clusters.md)": cluster } },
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
  "docs/routed.md": {
    firstExample: { before: { "each host of a [cluster](clusters.md)": cluster } },
    assumed: { "Routed networks": CLUSTER },
  },
  "docs/routes.md": {
    firstExample: { before: { "In a [cluster](clusters.md)": cluster } },
    assumed: { "Reach sandboxes from outside": CLUSTER + IPV6 },
  },
};
