// What tests prepare for the pages on running Weft, and those for look-up.
import { join } from "node:path";
import { expect } from "vitest";
import { must } from "../../hosts.ts";
import { INTERNET } from "../../stock/stock-lan.ts";
import { remoteHost, serves, settingsOf, showMap, WAITING, WORKERS } from "./preparations.ts";
import type { Action, Setups } from "./setup.ts";

const POLICY = "{ apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: { name: closed }, spec: { podSelector: {} } }";

const SHOP = `
$ echo '{ services: { web: { image: nginx }, db: { image: "postgres:17" } }, networks: { default: { driver: weft } } }' > shop.yaml
$ docker compose -p shop -f shop.yaml up -d
`;

/** Puts a server for https://example.com on the internet, and has the host trust its certificate. */
const exampleSite: Action = async ([{ lan, system }]) => {
  const [certificate, key] = [join(lan.folder, "example.crt"), join(lan.folder, "example.key")];
  const subject = ["-subj", "/O=Example", "-addext", "subjectAltName=DNS:example.com"];
  await must(["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", ...subject, "-out", certificate, "-keyout", key]);
  const server = ["openssl", "s_server", "-www", "-accept", `${INTERNET}:443`, "-cert", certificate, "-key", key];
  await lan.lab.background(lan.router, server).until(/ACCEPT/);
  await lan.point("example.com", INTERNET);
  await system.must("sh", "-c", 'cat "$0" >> /etc/ssl/certs/ca-certificates.crt', system.give(certificate));
};

export const REFERENCE: Setups = {
  "docs/operations.md": {
    assumed: {
      "Replacing a dead host": `${WORKERS}$ printf '#!/bin/sh\\nexec python3 -m http.server 5000\\n' > server; chmod +x server
$ weft network create -d overlay shop
$ weft service create --network shop web
$ weft run -d --name web-1 --service web -- ./server
$ weft stop web-1
b$ systemctl stop weft.socket weft
`,
      "The cluster": "$ weft cluster init\n",
    },
  },
  "docs/metrics.md": {
    firstExample: { before: { "set a listen address in `/etc/weft/weft.json`": settingsOf("metrics.md") } },
    assumed: { Metrics: `$ echo '{ "metrics": "127.0.0.1:9469" }' > /etc/weft/weft.json\n` },
  },
  "docs/rootless.md": {
    firstExample: {
      asUser: true,
      before: { "curl https://example.com": exampleSite },
      instead: {
        // It keeps its terminal.
        async "weft daemon --rootless"([a], command) {
          const daemon = a.background(command);
          await expect
            .poll(async () => (daemon.over ? daemon.stdout : (await a.type("weft status")).output), WAITING)
            .toMatch(/^state +serving/);
        },
      },
      after: serves("http://192.0.2.1:8080/"),
    },
  },
  "docs/cli.md": {
    firstExample: {
      section: { heading: "Another host", reason: "only stock machines have sshd, and pages.test.ts runs the first section" },
      asUser: true,
      before: {
        "commands manage another host over ssh": remoteHost,
        // The reader's own network and file.
        async "--network shop -f policy.yaml # your file"([a]) {
          await a.must("weft -H db-1 network create shop");
          await a.write("policy.yaml", POLICY);
        },
      },
      // Each command has a shell of its own.
      instead: { "export ": ([a], command) => a.must(`echo '${command}' >> ~/.profile`), "weft map": showMap },
    },
    assumed: { "Compose's names": SHOP },
    hasDocker: true,
  },
  "docs/configuration.md": { firstExample: { before: { "Put settings in `/etc/weft/weft.json`": settingsOf("configuration.md") } } },
};
