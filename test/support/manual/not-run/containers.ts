// What no test runs of the pages on containers and their networks.
import type { Omissions } from "./omission.ts";

export const CONTAINERS: Omissions = {
  "docs/projects.md": { hasNoCommands: true },
  "docs/docker-bridge.md": { hasNoExample: true, hasNoCommands: true },
  "docs/differences-from-docker.md": { hasNoExample: true, hasNoCommands: true },
  "docs/macvlan.md": {
    notRun: [
      {
        reason: "test/nightly/lan-dhcp.test.ts has a DHCP server",
        commands: ["weft sandbox create --network lan --ip dhcp nas"],
      },
    ],
  },
  "docs/podman-and-containerd.md": {
    notRun: [
      {
        reason: "test/nightly/podman.test.ts has hosts with podman",
        commands: ["podman network create --driver weft shop", "podman run -d --name db --network shop redis"],
      },
    ],
  },
};
