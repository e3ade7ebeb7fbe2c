// Large Compose files in `weft policy check` and `suggest --write`. The control has the same lines, as a list and without aliases.
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, it } from "vitest";
import { cli } from "../support/cli.ts";
import { type ServedApi, serveApi } from "../support/fakes/api.ts";
import { network, service } from "../support/policies/layouts.ts";

let api: ServedApi;

beforeAll(async () => {
  api = await serveApi();
  const layout = { services: [service("shop/app")], networks: [network("shop_default", "default")], hostAddresses: [] };
  api.controller.engines.addPlugin({ hostWarnings: () => [], layoutOfProject: async () => layout });
  api.history.present("shop/app", true);
});
afterAll(() => api.close());

async function cpuMs(lines: readonly string[]): Promise<number> {
  const path = join(api.folder, "compose.yaml");
  writeFileSync(path, `services: { app: {} }\nx-large:\n${lines.map((line) => `  ${line}\n`).join("")}`);
  const before = process.cpuUsage();
  for (const argv of [`suggest shop --write ${path}`, `check shop -f ${path}`])
    expect(await cli(["policy", ...argv.split(" ")], { socketPath: api.socketPath })).toMatchObject({ code: 0 });
  const { user, system } = process.cpuUsage(before);
  return (user + system) / 1000;
}

it.each([
  ["keys", 25_000, (at: number): string => `key${at}: 1`],
  ["aliases", 2000, (at: number): string => `key${at}: [&a${at} 1, &b${at} [*a${at}], *b${at}]`],
])(
  "reads a map with many %s about as fast as a list",
  async (_, count, line) => {
    const lines = Array.from({ length: count }, (_, at) => line(at));
    const control = await cpuMs(lines.map((one) => `- ${one.replaceAll("*", "")}`));
    expect(await cpuMs(lines)).toBeLessThan(control * 2);
  },
  300_000,
);
