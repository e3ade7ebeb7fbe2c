// What tests prepare for the pages on allowlists, the map and troubleshooting.
import { expect } from "vitest";
import { parse } from "yaml";
import { addDocker } from "../../installed-docker.ts";
import { exampleOf, isComposeFile } from "../../pages.ts";
import { CLUSTER, cluster, remoteHost, showMap, WAITING } from "./preparations.ts";
import type { Setups } from "./setup.ts";

interface ComposeFile {
  readonly name: string;
  readonly services: Readonly<Record<string, object>>;
}

/**
 * Returns the commands that start a page's first Compose file, with `more` for some services. Prepared hosts have Compose 1, which doesn't
 * know `name:`, and would give the containers other names.
 */
function composeUp(page: string, more: ComposeFile["services"] = {}): string {
  const { name, services, ...rest } = parse(exampleOf(page).find(isComposeFile)!.text) as ComposeFile;
  const named = Object.entries(services).map(([key, service]) => [key, { ...service, ...more[key], container_name: `${name}-${key}-1` }]);
  return `$ echo '${JSON.stringify({ services: Object.fromEntries(named), ...rest })}' > compose.yaml
$ docker-compose --project-name ${name} up -d
$ for one in ${Object.keys(services).join(" ")}; do timeout 30 sh -c "until weft inspect ${name}/$one; do :; done" || exit; done
`;
}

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
    assumed: { "Allowlists and policies": composeUp("policies.md") },
    programs: [addDocker],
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
    assumed: { "Fault injection for tests": composeUp("faults.md") },
    programs: [addDocker],
  },
  "docs/troubleshooting.md": {
    firstExample: { showsFault: true },
    assumed: {
      Troubleshooting: `${CLUSTER}${CLOSED_VXLAN}`,
      "A container can't reach another one or the internet": `$ weft cluster init\n${composeUp("faults.md", { web: { ports: ["8080:8080"] } })}`,
    },
    programs: [addDocker],
  },
};
