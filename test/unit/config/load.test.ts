import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, describe, expect, it } from "vitest";
import { WeftError } from "../../../src/base/errors.ts";
import { createLogger, textLine } from "../../../src/base/log.ts";
import { DEFAULT_CONFIG, hostsConfig } from "../../../src/config/defaults.ts";
import { instead, loadConfig } from "../../../src/config/load.ts";
import { describeSettings, SETTINGS } from "../../../src/config/schema.ts";
import { expectRemedy } from "../../support/diagnostics.ts";

const folder = mkdtempSync(join(tmpdir(), `weft-t${process.pid}-`));
afterAll(() => rmSync(folder, { recursive: true, force: true }));

function file(content: unknown): string {
  const path = join(folder, "weft.json");
  writeFileSync(path, typeof content === "string" ? content : JSON.stringify(content));
  return path;
}

describe("configuration", () => {
  it.each([
    ['{ "cluster": { "port": 7956 },\n "cluster": { "managers": ["db-1"] } }', 'line 2 has "cluster" again, after line 1'],
    ['{ "cluster": { "port": 7956 },\n\n "cluster.port": 7957 }', 'line 3 has "cluster.port" again, after line 1'],
  ])("warns of a name that occurs twice in %j", async (text, warning) => {
    const path = file(text);
    const found = await expectRemedy(
      "setting-repeated",
      () => loadConfig(path, {}).warnings,
      () => file({ cluster: { port: 7956 }, "cluster.managers": ["db-1"] }),
    );
    expect(found).toMatchObject({ text: expect.stringContaining(warning), remedy: "remove the other" });
  });

  it("has a default for everything", () => {
    expect(loadConfig(undefined, {})).toMatchObject({
      stateDir: "/var/lib/weft",
      socket: "/run/weft/weft.sock",
      underlayAddresses: [],
      vxlanPort: 4789,
      metrics: null,
      log: { level: "info", format: null },
      datapath: { fdbSlots: 131072, spinUs: 200, auditIntervalS: 60 },
    });
  });

  it("is in the host's file only for the host's own daemon", () => {
    const chosen = (flags: object, env = {}): string | undefined => hostsConfig(flags, env, (path) => path === DEFAULT_CONFIG);
    expect(chosen({ set: ["vxlanPort=8472"] })).toBe("/etc/weft/weft.json");
    expect([chosen({ stateDir: "/s" }), chosen({ set: ["stateDir=/s"] }), chosen({}, { WEFT_STATE_DIR: "/home/ann/s" })]).toEqual([
      undefined,
      undefined,
      undefined,
    ]);
    expect(hostsConfig({}, {}, () => false)).toBeUndefined();
  });

  it("takes flags before the file, the file before the environment", () => {
    const path = file({ vxlanPort: 8472, nodeName: "f", datapath: { spinUs: 7 } });
    const flags = { nodeName: "7", underlayAddress: ["192.0.2.1", "2001:db8::1"], logLevel: "debug", set: ["datapath.auditIntervalS=5"] };
    expect(loadConfig(path, flags, { WEFT_SOCKET: "/e.sock" })).toMatchObject({
      vxlanPort: 8472,
      nodeName: "7",
      underlayAddresses: ["192.0.2.1", "2001:db8::1"],
      log: { level: "debug" },
      datapath: { spinUs: 7, auditIntervalS: 5, fdbSlots: 131072 },
      socket: "/e.sock",
    });
    expect(loadConfig(file({ socket: "/f.sock" }), {}, { WEFT_SOCKET: "/e.sock" }).socket).toBe("/f.sock");
    expect(loadConfig(undefined, { socket: "unix:///g.sock" }, { WEFT_SOCKET: "/e.sock" }).socket).toBe("/g.sock");
  });

  it("takes names with dots, as --set and the list of settings have them", () => {
    const config = loadConfig(file({ "bridge.enabled": false, bridge: { icc: false } }), {});
    expect(config.bridge).toMatchObject({ enabled: false, icc: false, masquerade: true });
    expect(describeSettings(config)).toMatch(/^bridge\.enabled +false +create .* \(default: true\)$/m);
  });

  it("makes paths absolute", () => {
    expect(loadConfig(undefined, { stateDir: "s" }).stateDir).toBe(join(process.cwd(), "s"));
  });

  it.each<[what: string, content: unknown, flags: Record<string, unknown>, message: string | RegExp]>([
    ["an unknown key", { vxlanprot: 1 }, {}, 'weft.json: there is no setting "vxlanprot"; did you mean "vxlanPort"?'],
    ["a key of Docker's", { bip: "10.9.0.1/16" }, {}, 'there is no setting "bip"; "bridge.ipv4" includes the gateway\'s address'],
    ["an unknown key inside", { datapath: { spinUS: 1 } }, {}, 'there is no setting "datapath.spinUS"; did you mean "datapath.spinUs"?'],
    ["an unknown key like none", { bogus: 1 }, {}, 'weft.json: there is no setting "bogus"; weft daemon --settings lists all'],
    ["an unknown --set", {}, { set: ["spinUs=1"] }, '--set: there is no setting "spinUs"; did you mean "datapath.spinUs"?'],
    ["--set without a value", {}, { set: ["spinUs"] }, "--set spinUs: use key=value"],
    ["a wrong type", { vxlanPort: "x" }, {}, 'setting "vxlanPort" is "x"'],
    ["a port out of range", {}, { vxlanPort: "70000" }, 'command line: setting "vxlanPort" is 70000'],
    [
      "an address that is none",
      {},
      { underlayAddress: ["nonsense"] },
      'setting "underlayAddresses.0" is "nonsense": must be an IP address',
    ],
    ["two addresses of a family", {}, { underlayAddress: ["192.0.2.1", "192.0.2.2"] }, "at most one IPv4 and one IPv6 address"],
    ["a log level that is none", {}, { logLevel: "loud" }, /setting "log.level" is "loud"/],
    ["slots that are no power of two", { datapath: { fdbSlots: 5000 } }, {}, 'setting "datapath.fdbSlots" is 5000: must be a power of two'],
    ["a metrics address without port", {}, { metrics: "localhost" }, "must be host:port"],
    ["a node name with blanks", {}, { nodeName: "a b" }, /setting "nodeName" is "a b"/],
    ["no JSON", "{", {}, "weft.json isn't valid JSON: line 1, column 2: a closing } is missing"],
    ["a comma behind the last", '{\n  "vxlanPort": 1,\n}', {}, "line 3, column 1: a name in double quotes is missing"],
    ["a comment", '{ "vxlanPort": 1 } // mine', {}, "line 1, column 20: JSON doesn't allow comments: remove this one"],
    ["a home folder that only a shell knows", { stateDir: "~/weft" }, {}, 'setting "stateDir" is "~/weft": must not start with "~"'],
    ["a text for a boolean", { egress: "no" }, {}, 'setting "egress" is "no": must be true or false'],
    ["a text for a number", { vxlanPort: "x" }, {}, 'setting "vxlanPort" is "x": must be a number'],
    ["a word that is none of the list", { log: { format: "xml" } }, {}, 'setting "log.format" is "xml": must be one of "json", "text"'],
    ["an unknown name with a dot", { "bridge.enable": true }, {}, 'there is no setting "bridge.enable"; did you mean "bridge.enabled"?'],
    ["a list", [], {}, "must be a JSON object"],
  ])("refuses %s", (_, content, flags, message) => {
    const load = () => loadConfig(file(content), flags);
    expect(load).toThrow(WeftError);
    expect(load).toThrow(message);
  });

  it.each(["notify.url=ntfy.sh/my-topic", "notify.url=https:///my-topic", "notify.url=https://ntfy.sh/my-topic "])(
    "refuses %j without repeating the secret",
    (pair) => {
      const message = 'command line: setting "notify.url" is (secret): must be a URL without spaces, such as "https://ntfy.sh/TOPIC"';
      expect(() => loadConfig(undefined, { set: [pair] })).toThrow(message);
    },
  );

  it.each([
    [{ nodeName: { notify: { url: "https://ntfy.sh/my-topic" } } }, [], '"nodeName" is an object: must be a string'],
    [{ acme: [{ token: "my-topic" }] }, [], '"acme" is a list with objects: must be an object of settings'],
    [{}, ['acme.directory={"token":"my-topic"}'], '"acme.directory" is an object'],
    [{}, ["notfy.url=https://ntfy.sh/my-topic"], 'did you mean "notify.url"?'],
  ])("doesn't print a secret in the wrong place: %j %j", (content, set, message) => {
    const load = () => loadConfig(file(content), { set });
    expect(load).toThrow(message);
    expect(load).not.toThrow("my-topic");
  });

  it("names a file that is not there", () => {
    expect(() => loadConfig(join(folder, "none.json"), {})).toThrow(
      /cannot read the configuration .*none.json: no such file: check the path/,
    );
  });

  it("knows what was meant", () => {
    expect(instead("underlay")).toBe('did you mean "underlayAddresses"?');
    expect(instead("fdbslots")).toBe('did you mean "datapath.fdbSlots"?');
    expect(instead("log.levle")).toBe('did you mean "log.level"?');
  });

  it("documents every setting", () => {
    expect(SETTINGS.filter(({ doc }) => doc === "")).toEqual([]);
    expect(describeSettings()).toMatch(/^datapath\.spinUs +200 +microseconds /m);
  });
});

describe("the log", () => {
  const lines: string[] = [];
  const to = { write: (line: string) => lines.push(line) };

  it("is one JSON line an event", () => {
    createLogger({ level: "info", format: "json", to }).info({ vni: 5 }, "network created");
    expect(JSON.parse(lines.at(-1)!)).toMatchObject({ level: "info", vni: 5, msg: "network created" });
  });

  it("is text for people", () => {
    createLogger({ level: "info", format: "text", to }).warn({ name: "a b", n: 5, list: [1] }, "careful");
    expect(lines.at(-1)).toMatch(/^\d\d:\d\d:\d\d\.\d{3} WARN {2}careful name="a b" n=5 list=\[1\]\n$/);
  });

  it("has errors with their stack behind", () => {
    createLogger({ level: "info", format: "text", to }).error({ err: new Error("boom") }, "failed");
    expect(lines.at(-1)).toMatch(/ERROR failed err=boom\n {4}Error: boom\n {8}at /);
  });

  it("shows control characters of others, so that a terminal doesn't carry them out", () => {
    createLogger({ level: "info", format: "text", to }).info({ host: "b\x1b[2J", text: "x\u202ey" }, "host \x1b]0;c\x07\x9b1A joined");
    expect(lines.at(-1)).toMatch(/INFO {2}host \\x1b\]0;c\\x07\\u009b1A joined host=b\\x1b\[2J text=x\\u202ey\n$/);
  });

  it("passes through what is no JSON", () => expect(textLine("raw\n")).toBe("raw\n"));
});
