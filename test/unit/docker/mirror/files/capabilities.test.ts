// What Weft concludes from Docker's files. This process plays dockerd. test/nightly/docker-net-admin.test.ts has the real files.
// @needs linux
import { closeSync, mkdirSync, mkdtempSync, openSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { afterEach, beforeEach, expect, it } from "vitest";
import { DockerCapabilities } from "../../../../../src/docker/mirror/files/capabilities.ts";
import { DataRoot, findRoot } from "../../../../../src/docker/mirror/files/data-root.ts";
import { networkStore } from "../../../../support/docker/bolt.ts";

const UNKNOWN = /^Weft can't tell from Docker's files/;
const NET_ADMIN = { CapAdd: ["NET_ADMIN"] };
const STORE = "network/files/local-kv.db";

let root: string;
let opened: number[];
let docker: DockerCapabilities;
let dockerdPid: number | null;
let stored: Map<string, object>;

function write(path: string, text: string | Buffer): string {
  mkdirSync(dirname(join(root, path)), { recursive: true });
  writeFileSync(join(root, path), text);
  return join(root, path);
}

beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), `weft-t${process.pid}-docker-`));
  opened = [openSync(write("volumes/metadata.db", ""), "r")];
  stored = new Map();
  dockerdPid = process.pid;
  docker = new DockerCapabilities(new DataRoot(() => findRoot(dockerdPid)));
});
afterEach(() => {
  for (const fd of opened) closeSync(fd);
  rmSync(root, { recursive: true });
});

const idOf = (digit: string): string => digit.repeat(64);
const sandboxOf = (digit: string): string => `0${digit.repeat(63)}`;
const riskIn = (digit: string): string | null => docker.riskIn(`/var/run/docker/netns/${sandboxOf(digit).slice(0, 12)}`);

function create(digit: string, config: object = {}): void {
  const all = { Privileged: false, CapAdd: null, NetworkMode: "shop", PidMode: "", ...config };
  write(`containers/${idOf(digit)}/hostconfig.json`, JSON.stringify(all));
  write(`containers/${idOf(digit)}/config.v2.json`, JSON.stringify({ Name: `/name-${digit}` }));
  stored.set(`sandbox/${sandboxOf(digit)}`, { ID: sandboxOf(digit), Cid: idOf(digit), Eps: null });
  write(STORE, networkStore(stored));
}

it.each([NET_ADMIN, { CapAdd: ["CHOWN", "cap_net_admin"] }, { CapAdd: ["all"] }, { Privileged: true }])(
  "finds NET_ADMIN in %j, and doesn't hold it against a neighbour",
  (config) => {
    create("a", config);
    create("b", { CapAdd: ["NET_RAW"] });
    expect([riskIn("a"), riskIn("b")]).toEqual(["it has NET_ADMIN", null]);
  },
);

it.each([idOf("a"), "aaaa", "name-a", "/name-a"])("finds a sidecar that was created later for container:%s, until it is removed", (to) => {
  create("a");
  expect(riskIn("a")).toBeNull();
  create("b", { ...NET_ADMIN, NetworkMode: `container:${to}` });
  expect(riskIn("a")).toBe("it shares a namespace with container name-b, which has NET_ADMIN");
  rmSync(join(root, "containers", idOf("b")), { recursive: true });
  expect(riskIn("a")).toBeNull();
});

it("follows chains of shared networks and processes in both directions", () => {
  create("a", { PidMode: `container:${idOf("b")}` });
  create("b");
  create("c", { NetworkMode: `container:${idOf("b")}` });
  create("d", { ...NET_ADMIN, NetworkMode: `container:${idOf("c")}` });
  expect(riskIn("a")).toMatch(/container name-d/);
});

it("isn't disturbed by a container that is being created", () => {
  create("a");
  mkdirSync(join(root, "containers", idOf("b")));
  expect(riskIn("a")).toBeNull();
});

it("finds a sidecar whose settings were still empty at the last look", () => {
  create("a");
  create("b", { NetworkMode: "" });
  expect(riskIn("a")).toBeNull();
  create("b", { ...NET_ADMIN, NetworkMode: `container:${idOf("a")}` });
  expect(riskIn("a")).toBe("it shares a namespace with container name-b, which has NET_ADMIN");
});

it.each<[string, () => unknown]>([
  [
    "dockerd isn't found",
    () => {
      dockerdPid = null;
    },
  ],
  ["dockerd has no such file open", () => closeSync(opened.pop()!)],
  ["it has two open", () => opened.push(openSync(write("copied/volumes/metadata.db", ""), "r"))],
  ["the store is missing", () => rmSync(join(root, STORE))],
  ["it has another format", () => write(STORE, JSON.stringify([...stored]))],
  ["it has no such sandbox", () => write(STORE, networkStore(new Map()))],
  ["the container's file is cut off", () => write(`containers/${idOf("a")}/hostconfig.json`, "{")],
  ["it has other fields", () => write(`containers/${idOf("a")}/hostconfig.json`, "{}")],
])("counts it as a risk if %s", (_what, damage) => {
  create("a");
  damage();
  expect(riskIn("a")).toMatch(UNKNOWN);
});

it.each(["hostconfig.json", "config.v2.json"])("counts it as a risk if reading a neighbour's %s fails", (file) => {
  create("a", { NetworkMode: "container:name-b" });
  create("b", NET_ADMIN);
  // Unlike missing permissions, this also stops root.
  const path = join(root, "containers", idOf("b"), file);
  rmSync(path);
  mkdirSync(path);
  expect(riskIn("a")).toMatch(UNKNOWN);
});
