// The connections that sandboxes have when their first policy comes.
import { expect, it } from "vitest";
import type { RuleDeclaration } from "../../../../src/datapath/declarations.ts";
import type { TcpConnection } from "../../../../src/netns/tcp-table.ts";
import { startController } from "../../../support/fakes/controller.ts";

it("are told to the engine for all sandboxes at once, before any rule counts", async () => {
  const { controller, datapath, namespaces } = await startController();
  await controller.restore();
  await controller.networks.create({ name: "lab", ipam: [{ subnet: "10.1.0.0/24" }] });
  const local = new Map<string, string>();
  for (let n = 0; n < 40; n++) {
    const { sandbox, endpoints } = await controller.sandboxes.create({ name: `box-${n}`, networks: [{ network: "lab" }] });
    local.set(sandbox.namespacePath, endpoints[0]!.endpoint.ipv4!.split("/")[0]!);
  }
  let release = (): void => {};
  const released = new Promise<void>((resolve) => (release = resolve));
  let asked = (): void => {};
  const isAsked = new Promise<void>((resolve) => (asked = resolve));
  namespaces.tcpConnections = async (path?: string): Promise<readonly TcpConnection[]> => {
    asked();
    await released;
    return [{ local: local.get(path!)!, localPort: 40000, remote: "192.0.2.9", remotePort: 443, isCallers: false }];
  };
  const isStrict = ({ port, prefix }: RuleDeclaration): boolean => port !== null && !prefix.endsWith("/0");
  const closed = (): number => datapath.all("rules").filter(isStrict).length;
  const told: [connections: number, closed: number][] = [];
  const adopt = datapath.adoptConnections.bind(datapath);
  datapath.adoptConnections = async (connections) => {
    told.push([connections.length, closed()]);
    await adopt(connections);
  };
  const prefix = { kind: "prefix", prefix: "192.0.2.0/24", except: [] } as const;
  const policy = { name: "one", subject: {}, egress: [{ peers: [prefix], ports: [] }] };
  const applied = controller.policies.apply("lab", [policy], false);
  await isAsked;
  // The daemon looks for changes every few seconds, also now.
  const looked = controller.retry();
  await new Promise((resolve) => setImmediate(resolve));
  release();
  await Promise.all([applied, looked]);
  expect(told).toEqual([[40, 0]]);
  expect(closed()).toBeGreaterThanOrEqual(40);
});
