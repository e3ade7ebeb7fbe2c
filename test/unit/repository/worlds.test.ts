// The choice of worlds for host tests: what it needs to find faults, and to name no file that is gone.
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { expect, it } from "vitest";
import { ROOT } from "../../../src/base/paths.ts";
import { worldsOf } from "../../support/worlds/choice.ts";
import { EXCEPTIONS, UNTRIED } from "../../support/worlds/exceptions.ts";
import { WORLDS, type WorldName } from "../../support/worlds/worlds.ts";

const FILES = ["test/e2e", "test/interop", "test/nightly"].flatMap((folder) =>
  readdirSync(join(ROOT, folder)).map((name) => `${folder}/${name}`),
);

it("uses each world for some file, and others with another seed", () => {
  const first = (seed?: string): WorldName[] => FILES.map((file) => worldsOf(file, seed)[0]!);
  expect(new Set([...first(), "tidy"])).toEqual(new Set(Object.keys(WORLDS)));
  expect(first("1")).not.toEqual(first("2"));
  expect(first("1")).toEqual(first("1"));
});

it("leaves worlds out for files that exist", () => {
  const named = [...UNTRIED, ...EXCEPTIONS.flatMap(({ files }) => files)];
  expect(named.filter((name) => !FILES.some((file) => file.endsWith(`/${name}.test.ts`)))).toEqual([]);
});
