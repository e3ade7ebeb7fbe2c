// Which server is asked when, and what is remembered of those that fail. Time is a fake, servers are functions.
import packet from "dns-packet";
import { afterEach, beforeEach, expect, it, vi } from "vitest";
import type { Query } from "../../../src/dns/message.ts";
import { parseQuery } from "../../../src/dns/message.ts";
import type { Exchange } from "../../../src/dns/upstream.ts";
import { UpstreamQueries } from "../../../src/dns/upstream-queries.ts";
import { decode, encodeQuery } from "../../support/fakes/dns-world.ts";

/** "silent", an errno, or after how many milliseconds it answers. */
type Behaviour = "silent" | "ENETUNREACH" | number;

let asked: string[];
let reports: unknown[];
let behaviour: Record<string, Behaviour>;
let asking: UpstreamQueries;

const exchange: Exchange = async ({ address }, bytes, _, timeoutMs) => {
  asked.push(address);
  const how = behaviour[address]!;
  if (how === "ENETUNREACH") throw Object.assign(new Error(`connect ${how} ${address}`), { code: how });
  await new Promise((resolve) => setTimeout(resolve, how === "silent" ? timeoutMs : how));
  if (how === "silent") throw new Error(`${address} did not answer`);
  const { id, questions } = decode(bytes);
  return packet.encode({
    type: "response",
    id: id!,
    questions: questions!,
    answers: [{ type: "CNAME", name: "www.example", data: address }],
  });
};

beforeEach(() => {
  vi.useFakeTimers();
  [asked, reports] = [[], []];
  const clock = { monotonicMs: () => Date.now() };
  asking = new UpstreamQueries({ exchange, clock, random: () => 7, warn: (_, { server }) => reports.push(server) });
});
afterEach(() => vi.useRealTimers());

/** Who answered, and after how many milliseconds. */
async function ask(servers: Record<string, Behaviour>, patienceMs = 1000): Promise<[string | null, number]> {
  behaviour = servers;
  asked = [];
  const all = Object.keys(servers).map((address) => ({ address, namespacePath: null }));
  const query = parseQuery(encodeQuery("www.example")) as Query;
  const startMs = Date.now();
  const answer = asking.ask({ servers: all, query, overTcp: false, patienceMs }).then((bytes): [string | null, number] => {
    const data = bytes === null ? null : (decode(bytes).answers![0] as { data: string }).data;
    return [data, Date.now() - startMs];
  });
  await vi.advanceTimersByTimeAsync(20_000);
  return await answer;
}

it.each([
  { servers: { a: 10, b: 10 }, patienceMs: 1000, answer: ["a", 10], by: ["a"] },
  { servers: { a: "silent", b: 10 }, patienceMs: 1000, answer: ["b", 460], by: ["a", "b"] },
  { servers: { a: "silent", b: "silent", c: 10 }, patienceMs: 1000, answer: ["c", 610], by: ["a", "b", "c"] },
  { servers: { a: "silent", b: 10 }, patienceMs: 5000, answer: ["b", 2260], by: ["a", "b"] },
  // Slow, but before the next one.
  { servers: { a: 500, b: 100 }, patienceMs: 1000, answer: ["a", 500], by: ["a", "b"] },
  { servers: { a: 3000 }, patienceMs: 1000, answer: ["a", 3000], by: ["a"] },
  { servers: { a: "silent", b: "silent", c: "silent", d: 10 }, patienceMs: 1000, answer: [null, 4600], by: ["a", "b", "c"] },
  // Those that can't be asked cost neither time nor one of three places.
  {
    servers: { a: "ENETUNREACH", b: "ENETUNREACH", c: "ENETUNREACH", d: 10 },
    patienceMs: 1000,
    answer: ["d", 10],
    by: ["a", "b", "c", "d"],
  },
  { servers: { a: "ENETUNREACH" }, patienceMs: 1000, answer: [null, 0], by: ["a"] },
] as const)("$servers, for who waits $patienceMs ms: $answer", async ({ servers, patienceMs, answer, by }) => {
  expect(await ask(servers, patienceMs)).toEqual(answer);
  expect(asked).toEqual(by);
});

it("asks who was silent last for a while, then tries it by one question", async () => {
  const servers = { a: "silent", b: 10 } as const;
  expect(await ask(servers)).toEqual(["b", 460]);
  expect(await ask(servers)).toEqual(["b", 10]);
  await vi.advanceTimersByTimeAsync(30_000);
  expect(await ask(servers)).toEqual(["b", 460]);
  expect(await ask(servers)).toEqual(["b", 10]);
  await vi.advanceTimersByTimeAsync(30_000);
  expect(await ask({ a: 20, b: 10 })).toEqual(["a", 20]);
  expect(await ask({ a: 20, b: 10 })).toEqual(["a", 20]);
});

it("reports each server once, and again when the host has others", async () => {
  const servers = { a: "ENETUNREACH", b: "silent" } as const;
  for (let round = 0; round < 3; round++) await ask(servers);
  expect(reports).toEqual(["a", "b"]);
  asking.forget();
  await ask(servers);
  expect(reports).toEqual(["a", "b", "a", "b"]);
});

it("has equal questions share one exchange, also one that comes from it", async () => {
  let started = 0;
  const circle = (): Promise<string> =>
    asking.shared("www.example", async () => {
      started++;
      // The forwarder that is asked here asks us the same, and gives up.
      await Promise.race([circle(), new Promise((resolve) => setTimeout(resolve, 100))]);
      return "no answer";
    });
  const both = Promise.all([circle(), circle()]);
  await vi.advanceTimersByTimeAsync(100);
  expect([await both, started]).toEqual([["no answer", "no answer"], 1]);
  const later = circle();
  await vi.advanceTimersByTimeAsync(100);
  expect([await later, started]).toEqual(["no answer", 2]);
});
