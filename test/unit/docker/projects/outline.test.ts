// The names that the daemon reads from a project's Compose files.
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, expect, it } from "vitest";
import { readDependencies, readOutline } from "../../../../src/docker/projects/outline.ts";

const folder = mkdtempSync(join(tmpdir(), `weft-t${process.pid}-`));
afterAll(() => rmSync(folder, { recursive: true }));

const labelsFor = (paths: readonly string[]) => ({
  "com.docker.compose.project": "shop",
  "com.docker.compose.service": "web",
  "com.docker.compose.project.working_dir": folder,
  "com.docker.compose.project.config_files": paths.join(),
});
const outlineAt = (paths: readonly string[]) => readOutline(labelsFor(paths));

function written(...texts: string[]): string[] {
  const paths = texts.map((_, at) => join(folder, `${at}.yml`));
  for (const [at, path] of paths.entries()) writeFileSync(path, texts[at]!);
  return paths;
}

const outlineOf = (...texts: string[]) => outlineAt(written(...texts));

it("reads what each service depends on, in both forms and from all files", async () => {
  const main = "services: { web: { depends_on: [db] }, db: {}, job: { depends_on: { db: { restart: true } } } }";
  const override = "services: { web: { depends_on: { job: { condition: service_completed_successfully } } } }";
  expect(Object.fromEntries(await readDependencies(labelsFor(written(main, override))))).toEqual({
    web: { db: "service_started", job: "service_completed_successfully" },
    db: {},
    job: { db: "service_started" },
  });
  expect((await readDependencies(labelsFor([join(folder, "gone.yml")]))).size).toBe(0);
});

it("has the services and aliases that will be on the service's networks", async () => {
  const file = `
x-back: &back { networks: [back] }
services:
  web: { networks: { default: , back: } }
  db:
    container_name: postgres
    networks: { back: { aliases: [db.example.com, "$ALIAS"] }, far: { aliases: [far.example.com] } }
  cache: { <<: *back }
  queue: { image: redis }
  far: { networks: [far] }
  hub: { network_mode: host }
  mock: { profiles: [test], networks: { default: { aliases: [api.example.com] } } }
  derived: { extends: mock }
`;
  expect(await outlineOf(file)).toEqual({
    neighbours: ["web", "db", "cache", "queue"],
    aliases: ["postgres", "db.example.com"],
    services: ["web", "db", "cache", "queue", "far", "hub", "mock", "derived"],
  });
});

it("applies overrides", async () => {
  const main = "services: { web: {}, db: {}, cache: {}, mail: { profiles: [dev] } }";
  const override = "services:\n  db: !reset null\n  cache: { profiles: [off] }\n  mail: { profiles: !reset [] }\n  search: {}";
  expect((await outlineOf(main, override))!.neighbours).toEqual(["web", "mail", "search"]);
});

it("doesn't claim to know all services of a file that includes others", async () => {
  expect(await outlineOf("include: [db.yml]\nservices: { web: {} }")).toEqual({ neighbours: ["web"], aliases: [] });
});

it("knows nothing if a file is missing, is no file, is invalid, or lacks the service", async () => {
  const outlines = [await outlineAt([join(folder, "gone.yml")]), await outlineAt([folder]), await outlineAt([])];
  for (const text of ["services: {", "- web", "services: { db: {} }", ""]) outlines.push(await outlineOf(text));
  expect(new Set(outlines)).toEqual(new Set([undefined]));
});
