// docs/limits.md has the limits of wasm/shared/limits.ts that users can reach. A new limit there belongs either to the page or to the list
// of those that nobody notices.
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, it } from "vitest";
import { ROOT } from "../../../src/base/paths.ts";
import { WORKERS_MAX } from "../../../src/config/defaults.ts";
import { NAME_BYTES_MAX } from "../../../src/controller/state/names.ts";
import { RELAYED_MAX } from "../../../src/keys/paths/relaying.ts";
import { RELAYED_PORTS_MAX } from "../../../src/net/port-spec.ts";
import * as limits from "../../../wasm/shared/limits.ts";

/** Number 0 names nothing in the engine's tables. */
const numbered = (size: number): number => size - 1;
/** The engine's hash tables are full when seven eighths of their slots are used. */
const hashed = (slots: number): number => (slots / 8) * 7;

/** The limits by the beginning of their lines on the page. */
const ON_PAGE: Readonly<Record<string, readonly [limit: number, name?: keyof typeof limits]>> = {
  "interfaces:": [numbered(limits.PORT_MAX), "PORT_MAX"],
  "networks |": [numbered(limits.DOMAIN_MAX), "DOMAIN_MAX"],
  "other hosts": [numbered(limits.VTEP_MAX), "VTEP_MAX"],
  "pairs of an overlay": [limits.MEMBER_MAX, "MEMBER_MAX"],
  "addresses of sandboxes": [hashed(limits.NEIGHBOR_SLOTS), "NEIGHBOR_SLOTS"],
  "services' addresses": [numbered(limits.VIP_MAX), "VIP_MAX"],
  "members of services": [numbered(limits.BACKEND_MAX), "BACKEND_MAX"],
  "open connections to": [limits.FLOW_MAX, "FLOW_MAX"],
  "open connections of": [limits.CONNECTION_MAX, "CONNECTION_MAX"],
  "addresses and names": [limits.RULE_MAX, "RULE_MAX"],
  "groups of sandboxes": [numbered(limits.GROUP_MAX), "GROUP_MAX"],
  "packets that wait": [limits.HELD_MAX, "HELD_MAX"],
  "waiting packets": [limits.HELD_PER_CLIENT, "HELD_PER_CLIENT"],
  "multicast groups, counted": [limits.MEMBERSHIP_MAX, "MEMBERSHIP_MAX"],
  "keys for": [numbered(limits.SA_MAX), "SA_MAX"],
  "pairs of hosts": [RELAYED_MAX, "RELAY_MAX"],
  "connections that": [limits.WATCHED_MAX, "WATCHED_MAX"],
  "seconds by which": [limits.FAULT_DELAY_MAX_MS / 1000, "FAULT_DELAY_MAX_MS"],
  "addresses of other hosts'": [limits.FAULT_REMOTE_MAX, "FAULT_REMOTE_MAX"],
  "[faults]": [numbered(limits.FAULT_MAX), "FAULT_MAX"],
  "broadcasts of": [limits.FLOODS_PER_SOURCE, "FLOODS_PER_SOURCE"],
  "MAC addresses that": [limits.FDB_DOMAIN_LIMIT_DEFAULT, "FDB_DOMAIN_LIMIT_DEFAULT"],
  "MAC addresses of": [hashed(limits.FDB_SLOTS_DEFAULT), "FDB_SLOTS_DEFAULT"],
  "IP packet, in": [limits.MTU_MAX, "MTU_MAX"],
  "IP packet with": [limits.MTU_MIN_IPV6, "MTU_MIN_IPV6"],
  "ports of one": [RELAYED_PORTS_MAX],
  "name of a network": [NAME_BYTES_MAX],
  "threads that": [WORKERS_MAX],
};

/** What users don't run into: sizes of batches and rings, times, and what other limits cover. */
const INTERNAL = new Set<string>([
  ...["SLOTS_PER_CALL", "RX_BATCH_MAX", "RX_PER_TAP", "RX_PER_UNDERLAY", "RX_BATCH_BYTES", "HEADROOM", "TAILROOM", "FRAME_LENGTH_MAX"],
  ...["FLOOD_COPIES", "TX_RING_MAX", "IOVEC_MAX", "ENTROPY_SOCKETS", "RUN_SEGMENTS_MAX", "RUN_LENGTH_MAX", "GRO_SEGMENTS_MAX", "GRO_SLOTS"],
  ...["RUN_SLOTS", "FDB_AGE_S_DEFAULT", "FDB_AGE_S_MAX", "FLOW_TCP_S", "FLOW_DATAGRAM_S", "FLOW_ENDED_S", "FLOW_UNANSWERED_S"],
  ...["FLOW_SILENT_MS", "MEMBER_SILENT_FLOWS", "MEMBER_SILENT_S", "MTU_MIN", "PATH_MTU_MIN_IPV4", "PATH_MTU_AGE_S", "PROOF_WAIT_S"],
  ...["CONNECTION_TCP_S", "CONNECTION_DATAGRAM_S", "CONNECTION_ENDED_S", "ICMP_ERRORS_PER_SECOND", "REPLAY_BITS", "REPLAY_WINDOW"],
  ...["NOTE_BYTES_MAX", "WATCH_S", "WATCHED_DATAGRAM_S", "DROP_LOG_MAX", "FAST_MAX", "FAST_LOG_MAX"],
  "PADDED_NOTE_BYTES_MAX",
  "REMOTE_REFUSAL_MS",
  "UNKNOWN_SPIS_MAX",
]);

const page = readFileSync(join(ROOT, "docs/limits.md"), "utf8");
const figure = (value: number): string => value.toLocaleString("en-US");

it.each(Object.entries(ON_PAGE))("has the limit of %s", (what, [limit]) => {
  const lines = page.split("\n").filter((line) => line.startsWith(`| ${what}`));
  expect(lines).toHaveLength(1);
  expect(lines[0]!.split(" | ")[1]).toMatch(new RegExp(`(^|\\D)${figure(limit)}(?![\\d,]*\\d)`));
});

it("says how many MAC addresses the setting allows", () => {
  expect(page).toContain(`raises it to ${figure(hashed(limits.FDB_SLOTS_MAX))}`);
});

it("leaves out no limit that users can reach", () => {
  const named = new Set<string>(["FDB_SLOTS_MAX", ...Object.values(ON_PAGE).flatMap(([, name]) => name ?? [])]);
  expect(Object.keys(limits).filter((name) => !named.has(name) && !INTERNAL.has(name))).toEqual([]);
});
