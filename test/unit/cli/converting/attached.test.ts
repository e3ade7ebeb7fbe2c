import { expect, it } from "vitest";
import { runsProject } from "../../../../src/cli/converting/attached.ts";

const SHOP = { name: "shop", folder: "/srv/shop", files: ["/srv/shop/compose.yaml"], envFiles: [] };
const PLUGIN = "/usr/libexec/docker/cli-plugins/docker-compose compose";

it.each<[string, string | null, boolean | null]>([
  [`${PLUGIN} up`, "/srv/shop", true],
  ["python3 /usr/bin/docker-compose up --remove-orphans", "/srv/shop", true],
  [`${PLUGIN} -f /srv/shop/compose.yaml up`, null, true],
  [`${PLUGIN} --project-directory=shop up`, "/srv", true],
  [`${PLUGIN} -p shop up`, null, true],
  [`${PLUGIN} -p wiki up`, "/srv/shop", false],
  [`${PLUGIN} up`, "/srv/wiki", false],
  [`${PLUGIN} up -d`, "/srv/shop", false],
  [`${PLUGIN} logs -f`, "/srv/shop", false],
  ["ip link set up", "/srv/shop", false],
  [`${PLUGIN} up`, null, null],
])("`%s` in %s runs the project in the foreground: %s", (line, cwd, expected) =>
  expect(runsProject(line.split(" "), cwd, SHOP)).toBe(expected),
);
