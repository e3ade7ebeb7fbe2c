// Which folders in certificates/ get a key, and that a program which can change one gains nothing by that.
// @needs linux
import { lstatSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, expect, it } from "vitest";
import type { Diagnostic } from "../../../../src/diagnostics/diagnostic.ts";
import { type FileSources, keepCertificateFiles } from "../../../../src/doors/certificates/certificate-files.ts";
import { ChallengeFiles } from "../../../../src/doors/certificates/challenge-files.ts";
import { parseDomains } from "../../../../src/net/domain.ts";
import { expectRemedy } from "../../../support/diagnostics.ts";

const MAIL = "mail.example.com";
let stateDir: string;
let sources: FileSources;

const servicesWith = (...all: readonly string[]): FileSources["services"] => all.map((one) => ({ domains: parseDomains(one) }));
const certified =
  (key: string, ...names: readonly string[]): FileSources["certificateOf"] =>
  () => ({ key, certificate: "chain", names });
const change = (more: Partial<FileSources>): void => void Object.assign(sources, more);
const keep = (): Diagnostic[] => keepCertificateFiles(stateDir, () => sources);
const keyIn = (folder: string): string => readFileSync(join(folder, "privkey.pem"), "utf8");

function ask(name = MAIL): string {
  const folder = join(stateDir, "certificates", name);
  mkdirSync(folder, { recursive: true });
  return folder;
}

beforeEach(() => {
  stateDir = mkdtempSync(join(tmpdir(), "weft-t-files-"));
  sources = { services: servicesWith(MAIL), certificateOf: certified("key", MAIL), sharedKeys: [], hostName: "b" };
});
afterEach(() => rmSync(stateDir, { recursive: true }));

it("writes nothing unasked, rewrites only what has changed, and leaves the files when the domain goes", () => {
  expect([keep(), readdirSync(stateDir)]).toEqual([[], []]);
  const folder = ask();
  keep();
  const { ino, mode } = statSync(join(folder, "privkey.pem"));
  keep();
  expect([mode & 0o777, statSync(join(folder, "privkey.pem")).ino]).toEqual([0o600, ino]);
  change({ certificateOf: certified("new", MAIL) });
  keep();
  change({ services: [] });
  expect([keep(), keyIn(folder)]).toEqual([[], "new"]);
});

it.each<[string, string, string[], string[]]>([
  ["a wildcard that covers it", MAIL, [MAIL], ["*.example.com"]],
  ["its own wildcard", "*.example.com", ["*.example.com"], ["*.example.com"]],
  ["another service's name", MAIL, [MAIL, "shop.example.com"], [MAIL, "shop.example.com"]],
  ["a name that is served elsewhere", MAIL, [MAIL], [MAIL, "bank.example.com"]],
  ["a name with a path of another service", MAIL, [MAIL, `${MAIL}/admin`], [MAIL]],
])("withholds the key of %s until the setting allows it", async (_, name, domains, names) => {
  const folder = ask(name.replace("*", "_"));
  writeFileSync(join(folder, "privkey.pem"), "earlier");
  change({ services: servicesWith(...domains), certificateOf: certified("key", ...names), sharedKeys: ["other.example.com"] });
  await expectRemedy("certificate-files-shared", keep, ({ remedy }) => {
    expect(readdirSync(folder)).toEqual([]);
    change({ sharedKeys: [/add "(.*)" to/.exec(remedy)![1]!] });
  });
  expect(keyIn(folder)).toBe("key");
});

it("says why a folder stays empty", async () => {
  const folder = ask("mial.example.com");
  await expectRemedy("certificate-files-unknown", keep, () => rmSync(folder, { recursive: true }));
  // Docker creates this for a mount of the file.
  const file = join(ask(), "privkey.pem");
  mkdirSync(file);
  await expectRemedy("certificate-files-failed", keep, () => rmSync(file, { recursive: true }));
  change({ certificateOf: () => "elsewhere" });
  await expectRemedy("certificate-files-no-keys", keep, ({ steps }) => {
    expect([steps[0]?.text, readdirSync(ask())]).toEqual(["weft node update --door on b", []]);
    change({ certificateOf: certified("key", MAIL) });
  });
});

it("follows no link in a container's folder, or in a door's", () => {
  const [folder, other] = [ask(), join(stateDir, "other")];
  mkdirSync(other);
  writeFileSync(join(other, "file"), "untouched");
  for (const name of ["privkey.pem", ".unfinished"]) symlinkSync(join(other, "file"), join(folder, name));
  keep();
  symlinkSync(other, join(stateDir, "answering"));
  expect(() => new ChallengeFiles(undefined).keep([stateDir], new Map([["answering/file", ""]]))).toThrow(/ENOTDIR|ELOOP/);
  expect([lstatSync(join(folder, "privkey.pem")).isFile(), readFileSync(join(other, "file"), "utf8")]).toEqual([true, "untouched"]);
});
