// What tests prepare for the pages on allowlists, the map and troubleshooting.
import { expect } from "vitest";
import { CLUSTER, cluster, remoteHost, showMap } from "./preparations.ts";
import type { Setups } from "./setup.ts";

const FAULTS = `
a$ echo '{ "faults.allowed": true }' > /etc/weft/weft.json; systemctl restart weft
b$ echo '{ "faults.allowed": true }' > /etc/weft/weft.json; systemctl restart weft
${CLUSTER}$ weft network create -d overlay shop
$ weft sandbox create --network shop api
b$ until weft network inspect shop; do :; done
b$ weft sandbox create --network shop db
`;

export const WATCHING: Setups = {
  "docs/policies.md": {
    firstExample: {
      asUser: true,
      before: { "a Compose service": ([a]) => a.installDocker() },
      async after([a]) {
        expect(await a.must("weft policy explain app db:5432")).toMatch(/^allowed/);
        expect((await a.type("weft policy explain db app:3000")).output).toMatch(/^refused/);
      },
    },
  },
  "docs/map.md": {
    firstExample: {
      before: {
        // The group docker has it.
        "Anyone with access to the daemon's socket": ([a]) => a.installDocker(),
        "another host, over ssh": remoteHost,
        "run it on a manager": cluster,
      },
      asUser: true,
      instead: { "weft map": showMap },
    },
  },
  "docs/faults.md": { assumed: { "Sandboxes on several hosts": FAULTS } },
  "docs/troubleshooting.md": {
    firstExample: { showsFault: true },
    assumed: {
      Troubleshooting: `${CLUSTER}$ nft 'table ip filter { chain INPUT { type filter hook input priority 0; udp dport 4789 drop; }; }'\n`,
      "A sandbox can't reach other sandboxes or the internet": `${CLUSTER}$ weft network create -d overlay --opt encrypted shop
$ weft run -d --name web --network shop -p 8080:80 -- python3 -m http.server 80
$ weft sandbox create --network shop db
`,
    },
  },
};
