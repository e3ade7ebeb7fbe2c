// Which settings a daemon under systemd starts with. test/nightly/installed-slips.test.ts has the real systemd.
import { mkdirSync, readFileSync, renameSync, rmSync, statSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { beforeEach, expect, it, onTestFinished, vi } from "vitest";
import type { DaemonFlags } from "../../../src/config/defaults.ts";
import { OldCpuError } from "../../../src/daemon/old-cpu.ts";
import { StartFailures } from "../../../src/daemon/start-failures.ts";
import { sentences } from "../../support/diagnostics.ts";
import { temporaryFolder } from "../../support/folders.ts";

const GOOD = '{"vxlanPort":4790}';
let [file, handover, copy] = ["", "", ""];

const next = (more: Partial<DaemonFlags> = {}): StartFailures => new StartFailures({ config: file, settings: {}, ...more }, handover, copy);
const reboot = (): void => rmSync(`${handover}.started`);

function startWith(text: string, flags?: Partial<DaemonFlags>) {
  writeFileSync(file, text);
  const failures = next(flags);
  const { vxlanPort, warnings } = failures.load();
  failures.worked();
  return { vxlanPort, warnings: sentences(warnings) };
}

beforeEach(() => {
  const folder = temporaryFolder();
  vi.stubEnv("WEFT_STATE_DIR", folder);
  onTestFinished(() => void vi.unstubAllEnvs());
  [file, handover, copy] = [join(folder, "weft.json"), join(folder, "handover"), join(folder, "state/last-settings.json")];
});

it("refuses invalid settings at the first start, for good", () => {
  expect(() => startWith('{ "vxlanPrt": 1 }')).toThrow(/vxlanPrt/);
  expect(next().failed(new Error("vxlanPrt"), false)).toBe(false);
});

it("doesn't try the last settings that worked if the CPU is too old", () => {
  startWith(GOOD);
  reboot();
  writeFileSync(file, "{}");
  const failures = next();
  failures.load();
  expect(failures.failed(new OldCpuError("this CPU lacks SSE4.1", false), false)).toBe(false);
  expect(startWith("{}").warnings).toEqual([]);
});

it.each([
  ['{ "log": { "levle": "warn" } }', /levle/],
  ['{ "vxlanPort": 4791, }', /weft\.json/],
  ["", /weft\.json/],
])("boots with the last settings that worked instead of %j, and changes neither file", (text, reason) => {
  startWith(GOOD);
  for (let boots = 0; boots < 2; boots++) {
    reboot();
    expect(startWith(text)).toEqual({ vxlanPort: 4790, warnings: [expect.stringMatching(reason)] });
  }
  expect([readFileSync(file, "utf8"), JSON.parse(readFileSync(copy, "utf8")).vxlanPort, statSync(copy).mode & 0o777]).toEqual([
    text,
    4790,
    0o600,
  ]);
  expect(startWith('{ "vxlanPort": 4791 }')).toEqual({ vxlanPort: 4791, warnings: [] });
});

it("fails a start that a user has asked for, and uses the copy at systemd's next attempt only", () => {
  startWith(GOOD);
  writeFileSync(file, '{ "vxlanPort": 4791 }');
  const first = next();
  first.load();
  expect(first.failed(new Error("port 4791 is in use"), false)).toBe(true);
  const second = next();
  expect([second.load().vxlanPort, second.reason]).toEqual([4790, "port 4791 is in use"]);
  expect(second.failed(new Error("the store is damaged"), false)).toBe(false);
  expect(next().load().vxlanPort).toBe(4791);
  expect(() => startWith("{")).toThrow(/weft\.json/);
});

it.each([{ settings: { set: ["log.levle=debug"] } }, { refusal: "unknown option --log-levle" }])(
  "boots with the last options instead of %j",
  (flags) => {
    startWith("{}", { settings: { vxlanPort: "4790" } });
    reboot();
    expect(startWith("{}", flags)).toEqual({ vxlanPort: 4790, warnings: [expect.stringContaining("levle")] });
  },
);

it("takes neither an empty state directory nor a missing one for a first start", () => {
  const [old, other] = [join(dirname(file), "old"), join(dirname(file), "other")];
  const startIn = (stateDir: string): unknown => startWith(JSON.stringify({ stateDir })).warnings;
  mkdirSync(old);
  writeFileSync(join(old, "store.lmdb"), "");
  startIn(old);
  expect(() => startIn(other)).toThrow(`Weft's state is in ${old}: stop the daemon and move that directory there`);
  renameSync(old, other);
  expect(() => startIn(old)).toThrow("mount its disk");
  expect(startIn(other)).toEqual([]);
});
