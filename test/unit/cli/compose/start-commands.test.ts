// Which commands in units, cron jobs and scripts count as a start that would ignore an override.
import { expect, it } from "vitest";
import { instancesOf, startsWithFiles } from "../../../../src/cli/compose/start-commands.ts";

const SHOP = { name: "shop", folder: "/home/ann/shop", files: ["/home/ann/shop/compose.yaml"] };

it.each<[string, boolean]>([
  ["ExecStart=/usr/bin/docker compose -f /home/ann/shop/compose.yaml up -d", true],
  ["WorkingDirectory=/home/ann/shop\nExecStart=/usr/local/bin/docker-compose --file=compose.yaml up", true],
  ['DC="docker compose"\nFILE=/home/ann/shop/compose.yaml\n$DC -f "$FILE" up -d', true],
  ["for app in wiki shop; do docker compose -f /home/ann/$app/compose.yaml up -d; done", true],
  ["for app in wiki blog; do docker compose -f /home/ann/$app/compose.yaml up -d; done", false],
  ["ExecStart=/usr/bin/docker compose \\\n  -f '%h/shop/compose.yaml' \\\n  up -d", true],
  ["WorkingDirectory=/home/ann/shop\nEnvironment=COMPOSE_FILE=compose.yaml", true],
  ["0 4 * * * cd ~/shop && docker compose pull && docker compose -f ./compose.yaml up -d", true],
  ['DIR=/home/ann/shop\ndocker compose -f "$DIR/compose.yaml" run --rm backup', true],
  ['DIR=/home/ann/wiki\ndocker compose -f "$DIR/compose.yaml" up -d', false],
  ["WorkingDirectory=/home/ann/shop\nExecStart=/usr/bin/docker compose up -d", false],
  ["WorkingDirectory=/home/ann/wiki\nExecStart=/usr/bin/docker compose -f compose.yaml up -d", false],
  ["0 4 * * * docker compose -f /home/ann/shop/compose.yaml exec -T db pg_dump", false],
  ["# docker compose -f /home/ann/shop/compose.yaml up -d", false],
  ["docker compose -p staging -f /home/ann/shop/compose.yaml up -d", false],
  ["cd /home/ann/shop; docker compose -f compose.yaml -f compose.override.yaml up -d", false],
  ["cd /home/ann/shop; docker compose --ansi never logs -f compose.yaml", false],
])("%j: %s", (text, expected) => expect(startsWithFiles({ where: "", text, isInFolder: false }, SHOP)).toBe(expected));

it.each<[string, boolean]>([
  ["up:\n\tdocker compose -f compose.yaml up -d", true],
  ["COMPOSE := docker compose -f compose.yaml\nup:\n\t$(COMPOSE) up -d", true],
  ['docker compose -f "$(dirname "$0")/compose.yaml" up -d', true],
  ["test:\n\tdocker compose -f tests/compose.yaml up", false],
  ["dev:\n\tdocker compose -f compose.yaml -f dev.yaml up", false],
])("%j in the project's folder: %s", (text, expected) =>
  expect(startsWithFiles({ where: "", text, isInFolder: true }, SHOP)).toBe(expected),
);

it("counts a template unit only for its instances", () => {
  const text = "WorkingDirectory=/home/ann/%i\nExecStart=/usr/bin/docker compose -f compose.yaml up -d";
  const starting = (...units: string[]): string[] =>
    instancesOf({ where: "/etc/systemd/system/dc@.service", text, isInFolder: false }, units).flatMap((one) =>
      startsWithFiles(one, SHOP) ? one.where : [],
    );
  expect(starting("dc@wiki.service", "other@shop.service")).toEqual([]);
  expect(starting("dc@wiki.service", "dc@shop.timer")).toEqual(["dc@shop.service"]);
});
