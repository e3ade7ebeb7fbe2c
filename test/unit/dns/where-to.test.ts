// Where names lead: the other names in answers, and what Weft finds out by asking. dns-packet builds the messages.
import packet, { type Answer } from "dns-packet";
import { expect, it } from "vitest";
import { targetsIn } from "../../../src/dns/allowlists.ts";
import { whereTo } from "../../../src/dns/where-to.ts";
import { ask, decode, resolverOf, sandbox, type Upstream } from "../../support/fakes/dns-world.ts";

const answer = (name: string, ...answers: Answer[]): Buffer =>
  packet.encode({ type: "response", id: 7, questions: [{ type: "A", name }], answers });

/** A record of type HTTPS, which dns-packet doesn't know. `target`: "." is the name itself. */
const https = (name: string, target: string): Answer => {
  const encoded =
    target === "."
      ? [Buffer.of(0)]
      : [...target.split(".").map((label) => Buffer.from(`${String.fromCharCode(label.length)}${label}`)), Buffer.of(0)];
  return { type: "UNKNOWN_65", name, ttl: 60, data: Buffer.concat([Buffer.of(0, 1), ...encoded]) } as unknown as Answer;
};

it("finds the names that an answer leads to", () => {
  const records: Answer[] = [
    { type: "CNAME", name: "a.example", ttl: 30, data: "Edge.CDN.example" },
    { type: "SRV", name: "a.example", ttl: 40, data: { port: 80, target: "srv.example" } },
    { type: "MX", name: "a.example", ttl: 50, data: { preference: 5, exchange: "mx.example" } },
    https("a.example", "web.example"),
    https("a.example", "."),
    { type: "SRV", name: "a.example", ttl: 40, data: { port: 0, target: "." } },
    { type: "TXT", name: "a.example", data: "no.example" },
  ];
  const named = ["edge.cdn.example 30", "srv.example 40", "mx.example 50", "web.example 60"];
  expect(targetsIn(answer("a.example", ...records)).map(({ name, ttlS }) => `${name} ${ttlS}`)).toEqual(named);
});

it("reads names that end with a pointer, and none that leads in a circle or out of the message", () => {
  const plain = answer("a.example", { type: "CNAME", name: "a.example", ttl: 30, data: "b.example" });
  const cut = (end: number[]): Buffer => {
    const bytes = Buffer.concat([plain.subarray(0, plain.length - 11), Buffer.of(1, 0x62, ...end)]);
    bytes.writeUInt16BE(2 + end.length, bytes.length - 4 - end.length);
    return bytes;
  };
  const example = 12 + 2; // behind the label "a" of the question
  expect(targetsIn(cut([0xc0, example]))).toEqual([{ name: "b.example", ttlS: 30 }]);
  for (const end of [[0xc0, 0xff], [0xff, 0xff], [0xc0], [0xc0, plain.length - 11], [63]]) expect(targetsIn(cut(end))).toEqual([]);
});

/** Answers from a table by "TYPE name". Other questions have no data. */
const table =
  (records: Readonly<Record<string, Answer[]>>): Upstream =>
  async ({ bytes, overTcp }) => {
    const { id, questions } = decode(bytes);
    const { name, type } = questions![0]!;
    const answers = records[`${type} ${name}`] ?? [];
    const flags = answers.length > 20 && !overTcp ? packet.TRUNCATED_RESPONSE : 0;
    return packet.encode({ type: "response", id: id!, flags, questions: questions!, answers: flags ? [] : answers });
  };

const address = (name: string, data: string): Answer => ({ type: data.includes(":") ? "AAAA" : "A", name, ttl: 20, data }) as Answer;
const many = Array.from({ length: 40 }, (_, n) => address("many.example", `192.0.2.${n}`));
const outside = table({
  "A a.example": [address("a.example", "192.0.2.1")],
  "AAAA a.example": [address("a.example", "2001:db8::1")],
  "A many.example": many,
  "SRV _http._tcp.a.example": [{ type: "SRV", name: "_http._tcp.a.example", ttl: 60, data: { port: 80, target: "a.example" } }],
});

it("asks for addresses as programs do, by TCP too, and for services if it has to", async () => {
  const bench = resolverOf({ networks: [], sandboxes: [], endpoints: [] }, sandbox("me"), outside);
  const to = (name: string, family: 4 | 6 = 4, isThorough = false) => whereTo(bench.resolver, { name, family, isThorough });
  expect(await to("a.example")).toEqual({ addresses: ["192.0.2.1"], ttlS: 20 });
  expect(await to("a.example", 6)).toEqual({ addresses: ["2001:db8::1"], ttlS: 20 });
  expect((await to("many.example"))?.addresses).toHaveLength(40);
  expect(await to("_http._tcp.a.example")).toEqual({ addresses: [], ttlS: 0 });
  expect(await to("_http._tcp.a.example", 6, true)).toEqual({ addresses: ["2001:db8::1"], ttlS: 0 });
  const silent = resolverOf({ networks: [], sandboxes: [], endpoints: [] }, sandbox("me"));
  expect(await whereTo(silent.resolver, { name: "a.example", family: 4, isThorough: false })).toBeNull();
});

it("opens what a server says, and not if the sandbox's programs could say it in its name", async () => {
  for (const isForgeable of [false, true]) {
    const opened: unknown[] = [];
    const servers = () => [{ address: "192.0.2.53", namespacePath: "/run/netns/me", isForgeable }];
    const limits = () => ({ mayAsk: () => true, open: async (...what: unknown[]) => void opened.push(what) });
    const lookedUp = { note: (...what: unknown[]) => void opened.push(what[0]) };
    const bench = resolverOf({ networks: [], sandboxes: [], endpoints: [] }, sandbox("me"), outside, [], { servers, limits, lookedUp });
    expect((await ask(bench, "a.example")).answers).toHaveLength(1);
    expect(opened).toEqual(isForgeable ? [] : ["a.example", ["a.example", ["192.0.2.1"], false, []]]);
  }
});
