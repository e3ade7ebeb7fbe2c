// Names under load: thousands of lookups, each followed by connections, while the daemon is replaced and killed; and more names than there is room for.

import { readFileSync } from "node:fs";
import { afterAll, afterEach, beforeAll, expect, test } from "vitest";
import { openNamesPath } from "../../src/config/defaults.ts";
import { RULE_MAX } from "../../wasm/shared/limits.ts";
import { eventually } from "../support/daemon.ts";
import { ask, type NameWorld, nameWorld, visit, visitBy } from "../support/dns/name-world.ts";
import { Lab } from "../support/hosts.ts";
import { diagnosed } from "../support/status.ts";

const NAMES = Number(process.env.WEFT_NAMES ?? 1000);

const lab = new Lab();
let world: NameWorld;

beforeAll(async () => {
  world = await nameWorld(lab);
  await world.daemon.must("sandbox", "create", "--network", "lab", "--egress", "*.example.com", "box");
});
afterEach(() => world?.daemon.law());
afterAll(() => lab.dispose());

test("no program is refused an address to which an allowed name has led it", async () => {
  const { daemon } = world;
  const visits = visit(daemon, 0, NAMES);
  await eventually("programs look up names", () => readFileSync(openNamesPath(daemon.socket), "utf8").includes("n105.example.com"));
  await daemon.replace();
  expect(await visits).toBe(`made ${2 * NAMES}`);
  await daemon.killWeft();
  await daemon.start();
  expect(await visit(daemon, NAMES / 2, 1.5 * NAMES)).toBe(`made ${2 * NAMES}`);
  expect(await visitBy(daemon, 10_000, 10_050)).toEqual(Array(3).fill("hello\n".repeat(2 * 3 * 50)));
}, 900_000);

test("a sandbox that wants all rules takes none from others", async () => {
  const { daemon } = world;
  await daemon.must("sandbox", "create", "--network", "lab", "--egress", "*.example.com", "greedy");
  const greedy = await daemon.enter("greedy");
  const times = await ask(greedy, 0, RULE_MAX + 1000);
  expect(times.length).toBe(RULE_MAX + 1000);
  expect(await visit(daemon, 8000, 8010)).toBe("made 20");
  const reach = async (name: string): Promise<string> => {
    const { stdout, stderr } = await daemon.cli(["sandbox", "exec", "greedy", "--", "busybox", "nc", "-w", "5", name, "443"]);
    return stdout + stderr;
  };
  expect(await reach("n1.example.com")).toBe("hello\n");
  await daemon.killWeft();
  await daemon.start();
  expect(await reach("n1.example.com")).toBe("hello\n");
  expect(await diagnosed(daemon, "rules-full")).toEqual([]);
}, 900_000);
