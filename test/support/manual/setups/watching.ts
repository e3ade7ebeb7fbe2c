// What tests prepare for the pages on allowlists, the map and troubleshooting.
import { expect } from "vitest";
import { CLUSTER, cluster, composeUp, remoteHost, showMap, WAITING } from "./preparations.ts";
import type { Setups } from "./setup.ts";

/** Starts the page's project, and waits until Weft knows its containers by their names. */
const shopUp = (page: string): string =>
  `${composeUp(page)}$ timeout 60 sh -c 'until weft inspect shop/web && weft inspect shop/db; do :; done'\n`;
const WITH_PORT = `$ echo 'services: { web: { ports: ["8080:8080"] } }' > compose.override.yaml\n`;

const CLOSED_VXLAN = "$ nft 'table ip filter { chain INPUT { type filter hook input priority 0; udp dport 4789 drop; }; }'\n";

const OBSERVES = "the first section needs cgroup v2, which these machines may lack: test/e2e/journey.test.ts runs its commands";

/** Of one request from `web` to the stand-in for the database. */
const REQUEST = "docker compose exec -T web wget -qO- -T 5 http://db:5432/";

export const WATCHING: Setups = {
  "docs/policies.md": {
    firstExample: {
      asUser: true,
      before: { "a Compose service": ([a]) => a.installDocker() },
      async after([a]) {
        await expect.poll(async () => (await a.type(REQUEST)).output, WAITING).toContain("hello");
        expect((await a.type("docker compose exec -T db wget -qO- -T 5 http://web:8080/")).output).not.toContain("hello");
        await a.type("docker compose exec -T web nslookup example.com.");
        await expect.poll(() => a.must("weft drops shop/web"), WAITING).toContain("example.com");
      },
    },
    assumed: { "Allowlists and policies": shopUp("policies.md") },
    hasDocker: true,
  },
  "docs/map.md": {
    firstExample: {
      section: { heading: "Other hosts", reason: OBSERVES },
      before: {
        // The group docker may use Weft.
        "your containers": ([a]) => a.installDocker(),
        "another host, over ssh": remoteHost,
        "run it on a manager": cluster,
      },
      asUser: true,
      instead: { "weft map": showMap },
    },
  },
  "docs/history.md": { firstExample: { section: { heading: "Was I affected?", reason: OBSERVES } } },
  "docs/faults.md": {
    firstExample: { asUser: true, before: { "After `docker compose up -d`": ([a]) => a.installDocker() } },
    assumed: { "Fault injection for tests": shopUp("faults.md") },
    hasDocker: true,
  },
  "docs/troubleshooting.md": {
    firstExample: { showsFault: true },
    assumed: {
      Troubleshooting: `${CLUSTER}${CLOSED_VXLAN}`,
      "A container can't reach another one or the internet": `$ weft cluster init\n${WITH_PORT}${shopUp("faults.md")}`,
    },
    hasDocker: true,
  },
};
