// Tests give a daemon only the settings that their scenario's user would have. Any other setting can hide a fault that every user meets.
// Shared code passes its settings to many tests, so each of them needs a row here.
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, it } from "vitest";
import { ROOT } from "../../../src/base/paths.ts";
import { SETTINGS } from "../../../src/config/schema.ts";

interface Allowed {
  readonly settings: readonly string[];
  /** Names without folder and ending. */
  readonly files: readonly string[];
  readonly reason: string;
}

/** They keep simulated hosts apart on one machine, or choose how the log looks. */
const OF_EVERY_HOST: readonly string[] = ["stateDir", "socket", "nodeName", "log.format"];

const IN_SHARED_CODE: readonly Allowed[] = [
  { settings: ["resolvConf"], files: ["daemon", "worlds", "door-hosts", "name-world"], reason: "the simulated host's /etc/resolv.conf" },
  {
    settings: ["resolvConf"],
    files: ["hosts", "portable-daemon", "without-tcp"],
    reason: "a portable host mustn't ask this machine's DNS servers",
  },
  { settings: ["datapath.workers"], files: ["daemon"], reason: "the default follows from the number of CPUs, here the simulated host's" },
  {
    settings: ["docker.plugin"],
    files: ["docker-hosts", "stored-hosts"],
    reason: "stands for weft-docker.socket on a host without systemd",
  },
  { settings: ["acme.directory", "acme.root"], files: ["door-hosts"], reason: "the test's ACME server replaces Let's Encrypt" },
  { settings: ["underlayAddresses", "vxlanPort"], files: ["daemon"], reason: "only if a test asks for it" },
  { settings: ["datapath.trapOnSignal"], files: ["daemon"], reason: "lets a test crash the engine, and changes nothing else" },
  {
    settings: ["underlayAddresses"],
    files: ["two-hosts", "encrypted-hosts", "nat-hosts", "routed-host", "stored-hosts"],
    reason: "docs/peers.md prescribes it for static peers",
  },
  { settings: ["kubernetes.config", "kubernetes.podCidrs"], files: ["kubernetes-network"], reason: "docs/kubernetes.md prescribes them" },
  { settings: ["datapath.kernel"], files: ["host-events"], reason: "one of its runs is about a user who turns the fast path off" },
  { settings: ["datapath.trustContainers"], files: ["forbidden"], reason: "it is about the fast path of sandboxes with --netns" },
  { settings: ["door.trust"], files: ["door-access"], reason: "one of its visitors is a trusted proxy" },
  { settings: ["door.trust", "door.private"], files: ["door-guards", "door-proxies"], reason: "it is about these settings" },
  { settings: ["door.httpsPort"], files: ["door-proxies"], reason: "one of its proxies is a web server that keeps port 443" },
  { settings: ["door.trust"], files: ["door-balance"], reason: "affinity follows the visitors behind such a proxy" },
  { settings: ["door.keepConnections"], files: ["door-balance"], reason: "its last test is about this setting" },
];

/** Test files that set an underlay address although they add no static peer, and why. */
const WITH_UNDERLAY: Readonly<Record<string, string>> = {
  "nightly/cluster-etcd": "a host with overlays starts a cluster",
  "nightly/cluster-founding": "a host with overlays starts a cluster",
  "nightly/docker-growing": "a host with overlays joins a cluster",
  "nightly/docker-shared": "a host with overlays starts a cluster",
  "nightly/domains-hosts": "a host with overlays starts a cluster",
  "nightly/publish-public": "a host with overlays starts a cluster",
  "nightly/docker-settings": "a single host with overlays, of which it can't be the gateway",
  "nightly/docker-slow-host": "a single host with overlays, of which it can't be the gateway",
  "nightly/cluster-families": "the setting limits a host to one family",
  "nightly/cluster-managed-etcd-faults": "the setting renumbers a manager",
  "nightly/cluster-moves": "the setting renumbers a host",
  "nightly/clouds-joining": "`cluster init` advises the setting for a second interface",
  "e2e/daemon-process": "a wrong address is refused",
  "e2e/fast-path-uplinks": "a second daemon on the host competes for the uplink",
};

/** Settings that have a flag of their own, or a field in DaemonOptions. */
const OTHER_SPELLINGS: Readonly<Record<string, RegExp>> = {
  underlayAddresses: /--underlay-address|\bunderlayAddress:/,
  resolvConf: /\bresolvConf:/,
  vxlanPort: /--vxlan-port/,
  metrics: /--metrics/,
  "log.level": /--log-level/,
};

/** Finds `name=value`, and the keys of a settings file or object. */
function settingsIn(code: string): string[] {
  const isPassed = (path: string): boolean => {
    const name = path.replaceAll(".", "\\.");
    return new RegExp(`(["'\`]|--set )${name}=|"${name}":`).test(code) || (OTHER_SPELLINGS[path]?.test(code) ?? false);
  };
  return SETTINGS.map(({ path }) => path).filter((path) => !OF_EVERY_HOST.includes(path) && isPassed(path));
}

/** Returns each file's name and its code without comments. The folder `manual` is left out: it repeats what pages prescribe. */
function sourcesIn(...folders: readonly string[]): (readonly [name: string, code: string])[] {
  return folders.flatMap((folder) =>
    readdirSync(join(ROOT, folder), { recursive: true, encoding: "utf8" })
      .filter((path) => /\.(ts|mjs|sh)$/.test(path) && !path.startsWith("manual/"))
      .map((path) => {
        const code = readFileSync(join(ROOT, folder, path), "utf8").replace(/^\s*(\/\/|\/?\*|#).*$/gm, "");
        return [path.replace(/^.*\/|\..*$/g, ""), code] as const;
      }),
  );
}

it.each([
  ['["--set", "bridge.enabled=false"]', "bridge.enabled"],
  ["weft daemon --set egress=false", "egress"],
  ["Daemon.start(lab, host, { underlayAddress: address })", "underlayAddresses"],
  ['["--underlay-address", address]', "underlayAddresses"],
  ["echo '{ \"cluster.port\": 7956 }' > /etc/weft/weft.json", "cluster.port"],
])("finds the setting in %s", (code, setting) => {
  expect(settingsIn(code)).toEqual([setting]);
});

it("shared code passes the settings in the table, and no others", () => {
  const sources = sourcesIn("test/support", "scripts/demo", "test/support/oracle");
  const passed = sources.flatMap(([name, code]) => settingsIn(code).map((setting) => `${name}: ${setting}`));
  const allowed = IN_SHARED_CODE.flatMap(({ settings, files }) => files.flatMap((name) => settings.map((one) => `${name}: ${one}`)));
  expect(passed.sort()).toEqual(allowed.sort());
});

it("tests set an underlay address only for static peers, or if they are about the setting", () => {
  const others = ["e2e", "interop", "nightly"].flatMap((folder) =>
    sourcesIn(`test/${folder}`)
      .filter(([, code]) => settingsIn(code).includes("underlayAddresses") && !/"peer",\s+"add"/.test(code))
      .map(([name]) => `${folder}/${name}`),
  );
  expect(others.sort()).toEqual(Object.keys(WITH_UNDERLAY).sort());
});
