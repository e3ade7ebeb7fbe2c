// Which files a conversion reads and amends, and the file that it leaves while it runs.
import { readFileSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import { describe, expect, it } from "vitest";
import { parse } from "yaml";
import type { Compose } from "../../../../src/cli/converting/compose.ts";
import { BRIDGE, type Config } from "../../../../src/cli/converting/config.ts";
import { type Draft, draft, readOverride, writeOverride } from "../../../../src/cli/converting/override.ts";
import { readPlan } from "../../../../src/cli/converting/plan.ts";
import { invocationOf, panelOf } from "../../../../src/cli/converting/project.ts";
import { container } from "../../../support/converting/answers.ts";
import { temporaryFolder } from "../../../support/folders.ts";

const projectIn = (folder: string, files: string) => ({
  name: "shop",
  containers: [container("web", { labels: { "project.working_dir": folder, "project.config_files": files } })],
  others: [],
  networks: [],
});

it.each<[string, Record<string, string>, string]>([
  ["compose.yaml", { "compose.yaml": "" }, "compose.yaml compose.override.yaml"],
  ["docker-compose.yml,docker-compose.override.yml", { "docker-compose.yml": "" }, "docker-compose.yml docker-compose.override.yml"],
  ["compose.yaml", { "compose.yaml": "", "compose.override.yml": "" }, "compose.yaml compose.override.yml"],
  ["compose.yaml,prod.yml", { "compose.yaml": "", "prod.yml": "" }, "compose.yaml prod.yml"],
  ["compose.yaml", { "compose.yaml": "", ".env": "COMPOSE_FILE=compose.yaml" }, "compose.yaml"],
])("a project that was started with %s, beside %j, has the files %s", (started, present, expected) => {
  const folder = temporaryFolder();
  for (const [name, text] of Object.entries(present)) writeFileSync(join(folder, name), text);
  const { files } = invocationOf(projectIn(folder, started), [], {});
  expect(files.map((path) => basename(path)).join(" ")).toBe(expected);
});

it("recognises panels by their folders", () => {
  const folders = ["/data/compose/12", "/var/lib/casaos/apps/wiki", "/opt/stacks/wiki", "/data/compose/wiki"];
  expect(folders.map((folder) => panelOf(projectIn(folder, "")))).toEqual(["Portainer", "CasaOS", null, null]);
});

describe("the override", () => {
  const WEFT = { driver: "weft", ipam: "default" };
  /** A Compose whose only other file has one service. */
  const configOf = (text: string | null): Config => ({ ...parse(text ?? ""), services: { web: {} } });
  const compose = {
    invocation: { files: ["compose.yaml", "compose.override.yaml"] },
    sourcesWith: (text: string | null) => [text],
    config: async ([text]: [string | null]) => ({ config: configOf(text) }),
  } as unknown as Compose;
  const withDrivers = (text: string | null, key: string, drivers = WEFT): Promise<Draft> =>
    draft(compose, ["web"], { text, config: configOf(text) }, new Map([[key, drivers]]));

  it.each([
    [null, "default"],
    ["# mine\r\nservices:\r\n    web:\r\n        user: 022 # octal\r\n", "default"],
    ["networks:\n  back:\n    internal: true\n", "back"],
    ["networks:\n  back: {}\n", "back"],
  ])("%j gets the driver for %s, and is the same after going back", async (text, key) => {
    const converted = await withDrivers(text, key);
    expect(converted.config.networks?.[key]?.driver).toBe("weft");
    expect((await withDrivers(converted.text, key, BRIDGE)).text).toBe(text);
  });

  it("isn't amended where an anchor would change other networks too", async () => {
    await expect(withDrivers("networks: { a: &n { internal: true }, b: *n }", "a")).rejects.toThrow("has the anchor &n");
  });

  it("is restored to the byte, and refused if that isn't possible", () => {
    const path = join(temporaryFolder(), "compose.override.yaml");
    const bytes = Buffer.from("\ufeffservices: {}\r\n");
    writeFileSync(path, bytes);
    const found = readOverride(path);
    writeOverride(path, "networks: {}\n", path);
    writeOverride(path, found, path);
    expect(readFileSync(path)).toEqual(bytes);
    writeFileSync(path, Buffer.from("# caf\xe9", "latin1"));
    expect(() => readOverride(path)).toThrow("is not UTF-8");
  });
});

it("takes a damaged plan for an interrupted conversion, and not for none", () => {
  const path = join(temporaryFolder(), "plan.json");
  expect(readPlan(path)).toBeNull();
  writeFileSync(path, '{"format": 1');
  expect(() => readPlan(path)).toThrow("an interrupted conversion has left");
});
