// Records in store format 1, and what is computed when they are read.
import { expect, it } from "vitest";
import { readRecord, storedForm } from "../../../src/records/read.ts";
import type { NetworkRecord, SandboxRecord } from "../../../src/records/records.ts";
import { network, sandbox } from "../../support/fakes/dns-world.ts";

const OTHER = "b".repeat(64);

it.each([
  ["own", { namespacePath: "/var/lib/weft/netns/a", ownsNamespace: true, joinedTo: null }, { kind: "own" }],
  ["given", { namespacePath: "/run/netns/mine", ownsNamespace: false, joinedTo: null }, { kind: "given" }],
  ["the host's", { namespacePath: "/proc/self/ns/net", ownsNamespace: false, joinedTo: null }, { kind: "host" }],
  ["shared", { namespacePath: "/run/netns/mine", ownsNamespace: false, joinedTo: OTHER }, { kind: "shared", with: OTHER }],
])("a sandbox's stack is %s", (_name, stored, stack) => {
  const { stack: _, ...rest } = sandbox("a");
  const read: SandboxRecord = readRecord("sandbox", { ...rest, ...stored });
  expect(read.stack).toEqual(stack);
  expect(storedForm(read)).toEqual({ ...rest, ...stored });
});

it.each([
  ["web", {}, "user"],
  ["bridge", {}, "default"],
  ["none", {}, "builtin"],
  ["weft_gwbridge", {}, "egress"],
  ["in", { ingress: true }, "ingress"],
])("network %s without a stored role has the one that follows from its record", (name, more, role) => {
  const { role: _, ...rest } = { ...network(name), ...more };
  const read: NetworkRecord = readRecord("network", rest);
  expect(read.role).toBe(role);
  expect(readRecord("network", { ...rest, role: "user" }).role).toBe("user");
});
