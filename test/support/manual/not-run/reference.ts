// What no test runs of the pages on running Weft, and those for look-up.
import type { Omissions } from "./omission.ts";

export const REFERENCE: Omissions = {
  "docs/fast-path.md": { hasNoExample: true, hasNoCommands: true },
  "docs/datapath.md": { hasNoExample: true, hasNoCommands: true },
  "docs/limits.md": { hasNoExample: true, hasNoCommands: true },
  "docs/gvproxy.md": {
    notRun: [
      {
        reason: "test/nightly/gvproxy.test.ts and gvproxy-cluster.test.ts start it with QEMU",
        commands: [
          'sudo ln -s "$(command -v weft)" /usr/local/libexec/podman/gvproxy',
          "weft gvproxy -listen-qemu unix:///tmp/qemu.sock -listen unix:///tmp/api.sock &",
          "qemu-system-x86_64 ... -netdev stream,id=n,server=off,addr.type=unix,addr.path=/tmp/qemu.sock \\\n  -device virtio-net-pci,netdev=n,mac=5a:94:ef:e4:0c:ee",
          "ssh -p 2222 core@127.0.0.1",
          "weft --socket /run/user/1000/weft-gvproxy-Qm3x0a/weft.sock vm create --network gvproxy db",
          "weft --socket ... capture -w frames.pcapng gvproxy",
          "weft --socket ... cluster join --token WEFT-1-... 192.0.2.1",
          "weft --socket ... vm create --network shop db",
        ],
      },
    ],
    cannotRun: "its QEMU command is incomplete, and needs the reader's disk image: test/nightly/gvproxy.test.ts boots one",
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
  "docs/api.md": {
    notRun: [
      {
        reason: "they fetch compilers and packages; test/e2e/api-clients.test.ts runs what they have prepared",
        commands: [
          "python3 -m venv .venv && .venv/bin/pip install -r requirements.txt",
          ".venv/bin/python -m grpc_tools.protoc -I ../../../proto --python_out=. --grpc_python_out=. \\\n  ../../../proto/weft/v1/*.proto",
          ".venv/bin/python client.py",
          "apt-get install protobuf-compiler",
          "go install tool",
          "go generate && go build && ./weft-client",
          "grpcurl -plaintext unix:///run/weft/weft.sock grpc.health.v1.Health/Check",
          "grpcurl -plaintext unix:///run/weft/weft.sock describe weft.v1.NetworkService",
          `grpcurl -plaintext -d '{"network": "bridge"}' unix:///run/weft/weft.sock weft.v1.NetworkService/Inspect`,
        ],
      },
      {
        reason: "test/e2e/client-package.test.ts installs the package, and runs the example",
        commands: ["npm install --save-dev vitest path/to/weft-cli-*.tgz", "npx vitest run"],
      },
    ],
    cannotRun: "it downloads vitest from npm, and tests the reader's own shop: test/e2e/client-package.test.ts runs it",
    hasNoCommands: true,
  },
  "docs/glossary.md": { hasNoExample: true, hasNoCommands: true },
  "docs/diagnostics.md": { hasNoExample: true, hasNoCommands: true },
  "docs/compare.md": { hasNoExample: true, hasNoCommands: true },
  "docs/benchmarks.md": { hasNoExample: true, hasNoCommands: true },
};
