// Records for the kernel of flows in the routing mesh, on the host by which the client comes (1) and on that of the member (2).
import { describe, expect, it } from "vitest";
import { gatewayMac, VIP_MAC } from "../../src/datapath/declarations.ts";
import * as abi from "../../wasm/shared/abi.ts";
import { CLIENT, type Family, G, GATEWAY, hex, I, Mesh, MTU, memberAddress, memberMac, VIP } from "../support/engine/mesh.ts";
import { ACK, type L4, mappedAddress, pattern, SYN, tcp, udp } from "../support/engine/packet-builder.ts";
import { BUILDS, type Build } from "../support/engine/wasm.ts";
import { type FastFlow, takeKnown } from "../support/fast-path/fast-path.ts";

const [UNDERLAY, MEMBER, RST] = [3, 10, 4];
const call = (flags: number): L4 => tcp({ source: 40000, destination: 80, flags });
const answer = (flags: number): L4 => tcp({ source: 80, destination: 40000, flags });
const macs = (...both: readonly string[]): string => both.join("").replaceAll(":", "");
const bytes = (address: string): string => hex(mappedAddress(address).slice(address.includes(":") ? 0 : 12)).padEnd(32, "0");

function start(build: Build, members: Readonly<Record<number, readonly number[]>> = { 1: [], 2: [MEMBER], 3: [] }): Mesh {
  const mesh = new Mesh(build, members);
  for (const [host, engine] of mesh.hosts) {
    engine.tap(GATEWAY, I, abi.PORT_FLAG_HOST);
    for (const family of [4, 6] as const)
      for (const port of members[host]!) engine.neighbor(G, memberAddress(family, port), memberMac(port));
    for (const domain of [G, I]) engine.exports.domainGenerationSet(domain, 100 + domain);
    engine.exports.fastPathSet(1);
  }
  return mesh;
}

const isTakenBack = ({ change }: FastFlow): boolean => change === abi.FAST_TAKEN_BACK;
const handedOver = (mesh: Mesh, host: number): FastFlow[] => takeKnown(mesh.engine(host)).filter((one) => !isTakenBack(one));
const keyOf = ({ port, ports, source, destination }: FastFlow): string => [port, ports, source, destination].join();

/** Returns the records of the hosts 1 and 2. */
function connect(mesh: Mesh, family: Family): FastFlow[][] {
  mesh.fromClient(1, family, call(SYN));
  mesh.fromMember(2, MEMBER, family, answer(SYN | ACK));
  return [handedOver(mesh, 1), handedOver(mesh, 2)];
}

describe.each(BUILDS)("known flows of the routing mesh (%s)", (build) => {
  it.each([4, 6] as const)("are handed over on both hosts, over IPv%i", (family) => {
    const mesh = start(build);
    const [near, far] = connect(mesh, family);
    const [client, vip, member] = [CLIENT[family], VIP[family], memberAddress(family, MEMBER)].map(bytes);
    const [first, second] = [gatewayMac(1), gatewayMac(2)];
    const common = { vni: 7, mtuBytes: MTU, vipDomain: I, vipGeneration: 100 + I, cookie: 0 };
    const toHost = { ...common, domain: I, generation: 100 + I, member: mesh.backendOf(family, 102), newAddress: vip };
    const toMember = { ...common, domain: G, generation: 100 + G, member: mesh.backendOf(family, MEMBER) };
    const [calls, answers] = [
      { change: abi.FAST_TO_MEMBER, source: client },
      { change: abi.FAST_FROM_MEMBER, destination: client },
    ];
    expect(near).toMatchObject([
      { ...toHost, ...calls, port: GATEWAY, toPort: UNDERLAY, destination: vip, macs: macs(VIP_MAC, first), newMacs: macs(second, first) },
      { ...toHost, ...answers, port: UNDERLAY, toPort: GATEWAY, source: vip, macs: macs(first, VIP_MAC), newMacs: macs(first, VIP_MAC) },
    ]);
    expect(far).toMatchObject([
      {
        ...{ ...toMember, ...calls, port: UNDERLAY, toPort: MEMBER, destination: vip, newAddress: member },
        ...{ macs: macs(second, first), newMacs: macs(memberMac(MEMBER), first) },
      },
      {
        ...{ ...toMember, ...answers, port: MEMBER, toPort: UNDERLAY, source: member, newAddress: vip },
        ...{ macs: macs("02:00:00:00:00:fe", memberMac(MEMBER)), newMacs: macs(first, VIP_MAC) },
      },
    ]);
  });

  it("are taken back on both hosts when the client uses its port again", () => {
    const mesh = start(build);
    const known = connect(mesh, 4);
    mesh.fromClient(1, 4, call(RST));
    mesh.fromClient(1, 4, call(SYN));
    for (const [i, records] of known.entries())
      expect(
        takeKnown(mesh.engine(i + 1))
          .filter(isTakenBack)
          .map(keyOf),
      ).toEqual(expect.arrayContaining(records.map(keyOf)));
  });

  it("are taken back when the client's port comes through another host", () => {
    const mesh = start(build);
    const [, far] = connect(mesh, 4);
    mesh.fromClient(1, 4, call(RST));
    expect(mesh.fromClient(3, 4, call(SYN))).toMatchObject([{ host: 2, port: MEMBER }]);
    expect(takeKnown(mesh.engine(2)).filter(isTakenBack).map(keyOf)).toEqual(expect.arrayContaining(far!.map(keyOf)));
  });

  it("stay with the engine between hosts if the member's network is encrypted, but not on the member's host", () => {
    const mesh = start(build);
    mesh.engine(2).domain(G, { vni: 8, flags: abi.DOMAIN_FLAG_ENCRYPTED });
    expect(connect(mesh, 4)[1]).toEqual([]);
    expect(mesh.fromClient(2, 4, tcp({ source: 40001, destination: 80, flags: SYN }))).toHaveLength(1);
    expect(handedOver(mesh, 2)).toMatchObject([{ port: GATEWAY, toPort: MEMBER }]);
  });

  it("stay with the engine if they are datagrams", () => {
    const mesh = start(build);
    expect(mesh.fromClient(1, 4, udp({ source: 40000, destination: 80 }, pattern(8)))).toHaveLength(1);
    expect(mesh.fromMember(2, MEMBER, 4, udp({ source: 80, destination: 40000 }, pattern(8)))).toHaveLength(1);
    expect([handedOver(mesh, 1), handedOver(mesh, 2)]).toEqual([[], []]);
  });
});
