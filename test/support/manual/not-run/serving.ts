// What no test runs of the pages on ports, services and domains.
import type { Omissions } from "./omission.ts";

export const SERVING: Omissions = {
  "docs/sleep.md": { hasNoCommands: true },
  "docs/front-doors.md": { hasNoExample: true, hasNoCommands: true },
  "docs/logins.md": {
    cannotRun: "it needs a client at an identity provider: test/nightly/domains-logins.test.ts runs it with one",
    hasNoCommands: true,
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
  },
  "docs/deploying.md": {
    notRun: [
      {
        reason: "they share a variable, so ../setups/serving.ts runs them in one shell, while the site has a visitor",
        commands: [
          "old=$(docker compose ps -q web)",
          "docker compose up -d --no-recreate --scale web=2 web",
          "timeout 300 sh -c 'until [ \"$(weft service ps -q -f node=self -f state=serving shop/web | wc -l)\" = 2 ]; do sleep 1; done' \\\n  && docker stop $old && docker rm $old",
        ],
      },
    ],
  },
};
