// What users read about hosts that they reach over TCP.
import { expect, it } from "vitest";
import type { NodeRow } from "../../../../src/cluster/rows.ts";
import { type TcpFallbackUse, tcpFallbackNotes } from "../../../../src/cluster/tcp-fallback/diagnostics.ts";
import { sentences } from "../../../support/diagnostics.ts";

const server = (name: string): NodeRow => ({ name, addresses: ["192.0.2.1"], clusterPort: 7946 }) as unknown as NodeRow;
const laptop: NodeRow = { ...server("laptop"), isRoaming: true };
const use = (changed: Partial<TcpFallbackUse>): TcpFallbackUse => ({
  host: server("b"),
  tcpCause: undefined,
  hasGossip: false,
  ...changed,
});
const notesOf = (...uses: TcpFallbackUse[]) => tcpFallbackNotes(server("a"), false, uses);

const BLOCKED = "uses TCP, which is slower, because UDP port 4500 is blocked";
const WHERE = "in the security groups and firewalls on both sides, unless TCP is enough";

it.each<[string, Partial<TcpFallbackUse>, string[]]>([
  [
    "both ports of a server",
    { tcpCause: "blocked", hasGossip: true },
    [`encrypted traffic with b ${BLOCKED}: allow UDP port 4500 and UDP port 7946 ${WHERE}`],
  ],
  [
    "only the port of failure detection",
    { hasGossip: true },
    [`failure detection with b uses TCP, because its pings over UDP get no answer: allow UDP port 7946 ${WHERE}`],
  ],
  [
    "the proxy instead of ports",
    { tcpCause: "blocked", hasGossip: true, proxy: "http://proxy.test:3128" },
    ["encrypted traffic with b uses TCP, which is slower, because this host goes through the proxy http://proxy.test:3128"],
  ],
  ["no remedy for a laptop", { host: laptop, tcpCause: "blocked", hasGossip: true }, [`encrypted traffic with laptop ${BLOCKED}`]],
  ["nothing about a laptop's failure detection", { host: laptop, hasGossip: true }, []],
  [
    "no port for a host that UDP can't be sent to",
    { host: laptop, tcpCause: "unheard" },
    ["encrypted traffic with laptop uses TCP, which is slower, because no UDP arrives from there, as behind a firewall or an HTTP proxy"],
  ],
  ["nothing after one lost round", { tcpCause: "untested" }, []],
  [
    "no port once UDP answers",
    { tcpCause: "recovering" },
    [
      "encrypted traffic with b uses TCP, which is slower, because UDP has only just begun to answer again. Weft returns to it once it has been steady for long enough",
    ],
  ],
])("names %s", (_, changed, expected) => {
  expect(sentences(notesOf(use(changed)))).toEqual(expected);
});

it.each(["blocked", "recovering"] as const)("has one note with the same code and subject while UDP is %s", (tcpCause) => {
  const notes = notesOf(use({ host: server("c"), tcpCause }), use({ tcpCause }));
  expect(notes).toMatchObject([{ code: "traffic-over-tcp", severity: "note", subject: { name: "b" } }]);
});
