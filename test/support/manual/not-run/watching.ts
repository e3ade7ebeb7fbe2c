// What no test runs of the pages on allowlists, the map and troubleshooting.
import type { Omissions } from "./omission.ts";

export const WATCHING: Omissions = {
  "docs/policies.md": {
    notRun: [
      {
        reason: "test/nightly/docker-suggestions.test.ts has a project with a history",
        commands: [
          "weft policy suggest shop >compose.override.yaml",
          "weft policy check shop -f compose.override.yaml && docker compose down && docker compose up -d",
        ],
      },
      {
        reason: "the hosts have no agent and no internet: test/e2e/limits.test.ts has an internet of its own",
        commands: ["weft run --rm --egress 'github.com,*.example.com:443' --user agent -- ./agent"],
      },
    ],
  },
  "docs/map.md": {
    notRun: [
      {
        reason: "the map stays until it is stopped, and needs a browser: test/unit/map and test/nightly/map.test.ts have both",
        commands: ["weft map", "weft map --cluster", "weft map -H db-1"],
      },
    ],
    hasNoCommands: true,
  },
  "docs/desktops.md": {
    notRun: [
      {
        reason: "test/e2e/forward.test.ts has a laptop, and a host with sshd",
        commands: [
          "export WEFT_HOST=db-1",
          "weft forward shop db:5432 15432:reports:5432",
          "weft forward shop db:5432 --serve api",
          "weft grant anna --network shop --to db:5432 --key anna.pub | tee -a ~/.ssh/authorized_keys",
        ],
      },
      {
        reason: "they are for macOS and Windows, and their Linux machines",
        commands: [
          'limactl start --name weft --param packages="$PWD/build/packages" examples/lima/weft.yaml',
          "limactl shell weft sudo weft cluster join --token WEFT-1-... 192.0.2.1:7946",
          "limactl shell weft sudo weft run -d --name web --network shop -p 8080:80 -- python3 -m http.server 80",
          "curl http://localhost:8080/",
          "wsl --install",
          "wsl --update",
          "sudo apt install ./weft_*_amd64.deb",
          "sudo weft cluster join --token WEFT-1-... 192.0.2.1:7946",
          "export DOCKER_HOST=unix://$HOME/.lima/weft/sock/docker.sock",
        ],
      },
    ],
    cannotRun: "it connects a laptop to the team's existing network: test/e2e/forward.test.ts has both",
    hasNoCommands: true,
  },
};
