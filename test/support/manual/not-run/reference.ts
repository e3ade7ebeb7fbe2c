// What no test runs of the pages on running Weft, and those for look-up.
import type { Omissions } from "./omission.ts";

export const REFERENCE: Omissions = {
  "docs/bundlers.md": { hasNoExample: true, hasNoCommands: true },
  "docs/failures.md": { hasNoExample: true, hasNoCommands: true },
  "docs/mtu.md": { hasNoExample: true, hasNoCommands: true },
  "docs/handshake.md": { hasNoExample: true, hasNoCommands: true },
  "docs/host.md": { hasNoExample: true, hasNoCommands: true },
  "docs/fast-path.md": { hasNoExample: true, hasNoCommands: true },
  "docs/security-model.md": { hasNoExample: true, hasNoCommands: true },
  "docs/engine.md": { hasNoExample: true, hasNoCommands: true },
  "docs/limits.md": { hasNoExample: true, hasNoCommands: true },
  "docs/gvproxy.md": {
    notRun: [
      {
        reason: "test/nightly/gvproxy.test.ts starts it with QEMU, as podman machine would",
        commands: ['sudo ln -s "$(command -v weft)" /usr/local/libexec/podman/gvproxy'],
      },
    ],
    cannotRun: "podman machine downloads its disk image: test/nightly/gvproxy.test.ts boots another",
    hasNoCommands: true,
  },
  "docs/rootless.md": {
    notRun: [
      {
        reason: "test/nightly/rootless.test.ts has a user without root",
        commands: [
          "sudo apt install passt",
          "weft daemon --rootless",
          "weft run --rm -- curl https://example.com",
          "weft run -d --name web -p 8080:80 -- python3 -m http.server 80",
        ],
      },
    ],
    hasNoCommands: true,
  },
  "docs/portable.md": {
    notRun: [
      {
        reason: "test/portable/first-start.test.ts runs them as an ordinary user",
        commands: [
          "weft daemon --portable &",
          "weft status --wait 30s",
          "weft network create --internal lab",
          "weft vm create --network lab db",
        ],
      },
    ],
    cannotRun: "a stock machine has the Linux daemon: test/portable/first-start.test.ts runs it without one",
    hasNoCommands: true,
  },
  "docs/programs.md": { hasNoExample: true, hasNoCommands: true },
  "docs/program-clients.md": { hasNoExample: true, hasNoCommands: true },
  "docs/cli.md": {
    notRun: [
      {
        reason: "test/e2e/remote.test.ts and test/nightly/remote.test.ts have a host with sshd",
        commands: [
          "weft -H db-1 service ls",
          "export WEFT_HOST=db-1",
          "weft policy apply --network shop -f policy.yaml",
          "weft map --cluster",
        ],
      },
    ],
  },
  "docs/api-reference.md": { hasNoExample: true, hasNoCommands: true },
  "docs/api.md": {
    notRun: [
      {
        reason: "Debian has no grpcurl; test/e2e/api-clients.test.ts runs it where it is installed",
        commands: ["grpcurl -plaintext unix:///run/weft/weft.sock describe weft.v1.NetworkService"],
      },
      {
        reason: "test/nightly/client-package.test.ts installs the package, and runs the example",
        commands: ["npm install --save-dev vitest path/to/weft-cli-*.tgz", "npx vitest run"],
      },
    ],
    cannotRun: "it downloads vitest from npm, and tests the reader's own shop: test/nightly/client-package.test.ts runs it",
    hasNoCommands: true,
  },
  "docs/glossary.md": { hasNoExample: true, hasNoCommands: true },
  "docs/program-sockets.md": { hasNoExample: true, hasNoCommands: true },
  "docs/diagnostics.md": { hasNoExample: true, hasNoCommands: true },
  "docs/compare.md": { hasNoExample: true, hasNoCommands: true },
  "docs/benchmarks.md": { hasNoExample: true, hasNoCommands: true },
};
