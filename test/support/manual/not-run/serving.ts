// What no test runs of the pages on ports, services and domains.
import type { Omissions } from "./omission.ts";

export const SERVING: Omissions = {
  "docs/domains.md": {
    notRun: [
      {
        reason: "they need servers on the host and the LAN: test/nightly/door-access.test.ts has both",
        commands: [
          "weft service create --domain ha.example.com,to=host:8123 ha",
          "weft service create --domain pve.example.com,to=192.168.1.5:8006,https,from=lan pve",
        ],
      },
      {
        reason: "the hosts are a cluster: test/nightly/first-examples.test.ts has a single host",
        commands: ["weft network create shop"],
      },
    ],
  },
  "docs/certificates.md": {
    notRun: [
      {
        reason: "they need an account with a DNS provider: test/nightly/domains-dns.test.ts has a name server and a mock",
        commands: [
          "(umask 077; echo CF_DNS_API_TOKEN=TOKEN > cloudflare.env)",
          "weft domain dns set --provider cloudflare --credentials cloudflare.env example.com",
          "install -m 755 duckdns-hook /usr/local/bin",
          "weft domain dns set --hook /usr/local/bin/duckdns-hook --credentials duckdns.env myname.duckdns.org",
        ],
      },
    ],
    cannotRun: "it needs an account with Cloudflare: test/nightly/domains-dns.test.ts has a mock of its API",
  },
  "docs/traefik.md": { hasNoExample: true, hasNoCommands: true },
  "docs/deploying.md": {
    notRun: [
      {
        reason: "they need the reader's project: test/nightly/docker-domains-redeploy.test.ts has one, with visitors",
        commands: [
          "docker compose up -d",
          "old=$(docker compose ps -q web)",
          "docker compose up -d --no-recreate --scale web=2 web",
          "weft service ps shop/web",
          "docker stop $old && docker rm $old",
          "weft service update --affinity client shop/web",
        ],
      },
    ],
    cannotRun: "it replaces a container of the reader's project: test/nightly/docker-domains-redeploy.test.ts has one",
  },
};
