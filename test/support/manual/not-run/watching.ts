// What no test runs of the pages on allowlists, the map and troubleshooting.
import type { Omissions } from "./omission.ts";

const OBSERVATION = {
  reason: "observation needs cgroup v2, which these hosts may lack: test/e2e/journey.test.ts has it",
  commands: ["weft observe on"],
};

export const WATCHING: Omissions = {
  "docs/policies.md": {
    notRun: [
      {
        reason: "test/nightly/docker-suggested-apps.test.ts has a project with a history",
        commands: [
          "weft policy suggest shop",
          "weft policy suggest shop | weft policy check shop -f -",
          "weft project convert",
          "weft policy suggest shop --write",
          "docker compose up -d",
        ],
      },
    ],
  },
  "docs/history.md": { notRun: [OBSERVATION] },
  "docs/map.md": {
    notRun: [
      OBSERVATION,
      {
        reason: "the map stays until it is stopped, and needs a browser: test/unit/map and test/nightly/map.test.ts have both",
        commands: ["weft map", "weft map --cluster", "weft map -H db-1"],
      },
    ],
    hasNoCommands: true,
  },
  "docs/troubleshooting.md": {
    notRun: [
      {
        reason: "the hosts have no ufw: test/e2e/ufw.test.ts runs this line",
        commands: ["ufw allow from 172.18.0.0/16 to any port 9900 proto tcp"],
      },
    ],
  },
  "docs/desktops.md": {
    notRun: [
      {
        reason: "test/e2e/forward.test.ts has a laptop, and a host with sshd",
        commands: [
          "weft forward -H db-1 shop db:5432",
          "weft forward -H db-1 shop db:5432 --serve api",
          "weft grant anna --network shop --to db:5432 --key anna.pub >> ~/.ssh/authorized_keys",
        ],
      },
      {
        reason: "they are for macOS, and its Linux machine",
        commands: [
          'limactl start --name weft --param packages="$PWD/build/packages" examples/lima/weft.yaml',
          "limactl shell weft sudo weft cluster join --token WEFT-1-... 192.0.2.1:7946",
          "export DOCKER_HOST=unix://$HOME/.lima/weft/sock/docker.sock",
        ],
      },
    ],
    cannotRun: "it connects a laptop to the team's existing network: test/e2e/forward.test.ts has both",
    hasNoCommands: true,
  },
};
