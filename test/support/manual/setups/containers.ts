// What tests prepare for the pages on containers and their networks.
import { expect } from "vitest";
import { addDocker } from "../../installed-docker.ts";
import { importImages } from "../../stock-images.ts";
import { CLUSTER, cluster, pointed, WAITING } from "./preparations.ts";
import type { Setups } from "./setup.ts";

const SWARM = `
$ echo '{ "cluster.port": 7956, "vxlanPort": 4790 }' > /etc/weft/weft.json; systemctl restart weft; systemctl restart docker
$ weft cluster init
$ weft network create -d overlay --opt encrypted shop
$ docker swarm init --advertise-addr 192.0.2.1
`;

export const CONTAINERS: Setups = {
  "docs/docker.md": {
    firstExample: {
      asUser: true,
      before: { "# Docker": ([a]) => a.installDocker(), "weft.domain: wiki.example.com": pointed("wiki.example.com") },
      async after([a]) {
        await expect.poll(() => a.lan.visit("https://wiki.example.com/"), WAITING).toBe("hello 200");
        expect(await a.lan.visit(`http://${a.address}:8080/`)).toBe("hello 200");
      },
    },
    assumed: { "Several hosts": CLUSTER, "Swarm services": SWARM },
    programs: [addDocker],
  },
  "docs/projects.md": {
    firstExample: {
      asUser: true,
      before: { "# Compose projects": ([a]) => a.installDocker(), "weft.domain: shop.example.com": pointed("shop.example.com") },
      after: ([a]) => expect.poll(() => a.lan.visit("https://shop.example.com/"), WAITING).toBe("hello 200"),
    },
  },
  "docs/networks.md": { firstExample: { before: { "your cluster": cluster } }, assumed: { Networks: "$ weft cluster init\n" } },
  "docs/podman-and-containerd.md": {
    firstExample: {
      before: {
        "## podman": async ([a]) => {
          // crun fails in a nested machine if the outer one has cgroup v1.
          await a.install("podman", "runc");
          await a.system.must("sh", "-c", importImages("podman"));
        },
        "once for all hosts of a cluster": cluster,
      },
      after: async ([a]) => expect(await a.must("sudo weft run --rm --network shop -- curl -sS http://db:6379/")).toBe("hello"),
    },
    assumed: { podman: "$ weft cluster init\n" },
  },
};
