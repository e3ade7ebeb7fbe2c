import { PassThrough } from "node:stream";
import { expect, onTestFinished, test } from "vitest";
import type { EndView } from "../../../src/controller/views/ends.ts";
import type { WatchedConnection } from "../../../src/datapath/datapath-api.ts";
import type { Container } from "../../../src/observe/containers.ts";
import type { Engine } from "../../../src/observe/peers.ts";
import { type Carried, EngineSource } from "../../../src/observe/without-bpf.ts";

const SYN: WatchedConnection = {
  number: 1,
  domain: "shop",
  protocol: 6,
  client: { address: "10.0.0.2", port: 40000 },
  server: { address: "198.51.100.7", port: 443 },
  vip: null,
  clientBytes: 0,
  clientPackets: 1,
  serverBytes: 0,
  serverPackets: 0,
  beganMs: 0,
  isOlder: false,
  hasEnded: false,
};

function start() {
  const [readings, ends, known] = [new PassThrough({ objectMode: true }), [] as EndView[], new Map<string, Container>()];
  const carried: Carried = { datapath: { watchConnections: () => readings.iterator() }, names: { onAnswer: null } };
  const source = new EngineSource(carried, { networks: { ends: () => ends } } as Engine, { named: (name) => known.get(name) });
  onTestFinished(source.close);
  ends.push({ kind: "container", id: "sandbox", name: "web", address: "10.0.0.2", host: "", network: null, services: [] });
  source.scan();
  const report = async (...some: Partial<WatchedConnection>[]): Promise<void> => {
    readings.write({ connections: some.map((one) => ({ ...SYN, ...one })), missedConnections: 0 });
    await new Promise(setImmediate);
  };
  const describe = (): ReturnType<EngineSource["news"]> => {
    known.set("web", { id: "docker's id" } as Container);
    return source.news();
  };
  return { source, ends, carried, report, describe };
}

test("counts a connection once, and only its new bytes", async () => {
  const { source, report, describe } = start();
  describe();
  const steps: [Partial<WatchedConnection>, object][] = [
    [{}, { attempts: 1, connections: 0 }],
    [
      { serverPackets: 2, serverBytes: 100 },
      { attempts: 0, connections: 1, receivedBytes: 100 },
    ],
    [
      { serverPackets: 3, serverBytes: 150, hasEnded: true },
      { attempts: 0, connections: 0, receivedBytes: 50, resets: 0 },
    ],
    [
      { number: 2, serverPackets: 1, hasEnded: true },
      { attempts: 1, connections: 0, resets: 1 },
    ],
  ];
  for (const [connection, edge] of steps) {
    await report(connection);
    expect((await source.read()).edges).toMatchObject([{ peer: "198.51.100.7", port: 443, ...edge }]);
  }
});

test("keeps the traffic and the lookups of a container that has ended before Docker names it", async () => {
  const { source, ends, carried, report, describe } = start();
  carried.names.onAnswer!("sandbox", Uint8Array.of(1));
  ends.pop();
  source.scan();
  await report({});
  expect(await source.read()).toMatchObject({ edges: [], answers: [] });
  expect(describe()).toMatchObject({ added: [{ container: "docker's id", isOlder: false }], gone: [] });
  expect(await source.read()).toMatchObject({ edges: [{ attempts: 1 }], answers: [{ isResolver: true }] });
  await source.read();
  expect(source.news().gone).toHaveLength(1);
});

test("counts the peers of a scan together", async () => {
  const { source, report, describe } = start();
  describe();
  await report(...Array.from({ length: 1000 }, (_, port) => ({ number: port, server: { ...SYN.server, port } })));
  const { edges } = await source.read();
  expect([edges.length, edges.at(-1)]).toMatchObject([257, { peer: "", attempts: 744 }]);
});
