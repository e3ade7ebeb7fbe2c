// What no test runs of the pages on containers and their networks.
import type { Omissions } from "./omission.ts";

export const CONTAINERS: Omissions = {
  "docs/projects.md": { hasNoCommands: true },
  "docs/docker-bridge.md": { hasNoExample: true, hasNoCommands: true },
  "docs/data-owners.md": { hasNoExample: true, hasNoCommands: true },
  "docs/labels.md": { hasNoCommands: true },
  "docs/pi-hole.md": { hasNoCommands: true },
  "docs/ipv6.md": { hasNoCommands: true },
  "docs/podman-and-containerd.md": {
    hasNoCommands: true,
    notRun: [
      {
        reason: "test/nightly/first-examples.test.ts runs them on a machine with podman",
        commands: ["podman network create --driver weft shop", "podman run -d --name db --network shop redis"],
      },
    ],
  },
};
