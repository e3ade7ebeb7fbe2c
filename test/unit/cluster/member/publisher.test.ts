// When a host publishes what it has: at once, in order for each endpoint, and all of it after a failure.
import { expect, it, vi } from "vitest";
import { unavailable } from "../../../../src/base/errors.ts";
import type { ClusterPools } from "../../../../src/cluster/member/pools.ts";
import { Publisher } from "../../../../src/cluster/member/publisher.ts";
import type { ManagerLink, Publication } from "../../../../src/cluster/protocol.ts";
import type { ClusterHost, OwnEndpoint } from "../../../../src/cluster/view.ts";

/** A host whose endpoints are only names, and a manager that answers when the test says so. */
class Bench {
  readonly own = new Map<string, OwnEndpoint>();
  readonly calls: { readonly publication: Publication; readonly answer: () => void; readonly fail: () => void }[] = [];
  readonly publisher: Publisher;

  constructor() {
    const link = {
      publish: (publication: Publication) =>
        new Promise<void>((answer, reject) => {
          this.calls.push({ publication, answer, fail: () => reject(unavailable("the manager is gone")) });
        }),
    } as Pick<ManagerLink, "publish"> as ManagerLink;
    this.publisher = new Publisher({
      policiesOf: () => undefined,
      node: "a",
      host: { ownEndpoints: () => [...this.own.values()], ownAddresses: () => [] } as unknown as ClusterHost,
      pools: { publishing: (publish: (held: []) => Promise<void>) => publish([]) } as unknown as ClusterPools,
      call: (request) => request(link),
      failed: () => {},
    });
  }

  set(id: string, name: string): void {
    const endpoint = { id, networkId: "web", name, aliases: [], mac: null, ipv4: null, ipv6: null, requested: { linkLocal: [] } };
    const sandbox = { id: `sandbox of ${id}`, hostname: name, exposed: [], ports: [], sysctls: {} };
    this.own.set(id, { endpoint, sandbox } as unknown as OwnEndpoint);
    void this.publisher.changed();
  }

  remove(id: string): void {
    this.own.delete(id);
    void this.publisher.changed();
  }

  /** What the calls say that have begun since the last question. */
  async said(count: number): Promise<string[]> {
    await vi.waitFor(() => expect(this.calls.length).toBe(count), 30_000);
    const fresh = this.calls.slice(this.#seen);
    this.#seen = count;
    return fresh.map(({ publication: { complete, endpoints, removed } }) => {
      const names = [...endpoints.map(({ name }) => name), ...removed.map(({ id }) => `-${id}`)];
      return `${complete ? "all: " : ""}${names.join()}`;
    });
  }
  #seen = 0;
}

async function published(): Promise<Bench> {
  const bench = new Bench();
  bench.set("1", "one");
  expect(await bench.said(1)).toEqual(["all: one"]);
  bench.calls[0]!.answer();
  await bench.publisher.changed();
  return bench;
}

it("doesn't let an endpoint wait for the publication of another one", async () => {
  const bench = await published();
  bench.set("2", "two");
  expect(await bench.said(2)).toEqual(["two"]);
  bench.set("3", "three");
  expect(await bench.said(3)).toEqual(["three"]);
});

it("publishes the next change of an endpoint after the last one has arrived", async () => {
  const bench = await published();
  bench.set("2", "two");
  expect(await bench.said(2)).toEqual(["two"]);
  bench.set("2", "second");
  bench.remove("2");
  bench.set("3", "three");
  expect(await bench.said(3)).toEqual(["three"]);
  bench.calls[1]!.answer();
  expect(await bench.said(4)).toEqual(["-2"]);
  bench.calls[2]!.answer();
  bench.calls[3]!.answer();
  await bench.publisher.changed();
  expect(await bench.said(4)).toEqual([]);
});

it("gathers changes while four calls are under way", async () => {
  const bench = await published();
  for (let n = 2; n < 6; n++) {
    bench.set(`${n}`, `${n}`);
    await bench.said(n);
  }
  for (let n = 6; n < 20; n++) bench.set(`${n}`, `${n}`);
  bench.calls[4]!.answer();
  expect(await bench.said(6)).toEqual([Array.from({ length: 14 }, (_, n) => `${n + 6}`).join()]);
});

it("publishes everything after a failure, when the other calls have ended", async () => {
  const bench = await published();
  bench.set("2", "two");
  await bench.said(2);
  bench.set("3", "three");
  await bench.said(3);
  bench.calls[1]!.fail();
  void bench.publisher.all();
  bench.calls[2]!.answer();
  expect(await bench.said(4)).toEqual(["all: one,two,three"]);
});
