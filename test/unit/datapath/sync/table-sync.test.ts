import { describe, expect, it } from "vitest";
import { addressWords, macWords } from "../../../../src/datapath/address-codec.ts";
import { type AssociationDeclaration, type Declaration, hostBackend } from "../../../../src/datapath/declarations.ts";
import { associationFigures } from "../../../../src/datapath/dumps.ts";
import type { EngineExports } from "../../../../src/datapath/engine.ts";
import { ALGORITHM_NUMBERS } from "../../../../src/datapath/esp-algorithms.ts";
import { KeyMaterial } from "../../../../src/datapath/key-material.ts";
import type { Image } from "../../../../src/datapath/sync/image.ts";
import { readRegions, readTables } from "../../../../src/datapath/sync/read-back.ts";
import { type AssociationKey, TableSync } from "../../../../src/datapath/sync/table-sync.ts";
import { ASSOCIATION_INDEXES, ASSOCIATION_REGION } from "../../../../src/datapath/tables/associations.ts";
import { DOMAIN_DELETE, DOMAIN_INDEXES, DOMAIN_SET, generationRow } from "../../../../src/datapath/tables/domains.ts";
import { FDB_DELETE, FDB_SET } from "../../../../src/datapath/tables/fdb.ts";
import { HOST_INDEXES, HOST_REGION } from "../../../../src/datapath/tables/hosts.ts";
import { NEIGHBOR_SET } from "../../../../src/datapath/tables/neighbors.ts";
import { PORT_SET } from "../../../../src/datapath/tables/ports.ts";
import { addressRow, packRows, type Row } from "../../../../src/datapath/tables/row.ts";
import { RULE_DELETE, RULE_SET } from "../../../../src/datapath/tables/rules.ts";
import { NOTHING_CAPTURED } from "../../../../src/datapath/tables/table.ts";
import { MEMBER_DELETE } from "../../../../src/datapath/tables/vteps.ts";
import { linkRule } from "../../../../src/policy/rules.ts";
import { PORT_TAP, PROBE_DUMMY, RULE_LENGTH_PORT, RULE_LIST_CALLERS } from "../../../../wasm/shared/abi.ts";
import { desiredState, espPort, TestShard } from "../../../support/engine/shard.ts";

const MAC = ["02:42:0a:00:00:01", "02:42:0a:00:00:02"] as const;

function network(entries = 0): Declaration {
  const domain = { id: "n1", vni: 4097, mtuBytes: 1450, learning: true, proxyNeighbors: true, clampMss: true, fdbLimit: 100, fdbAgeS: 300 };
  const port = {
    kind: "tap",
    id: "e1",
    domain: "n1",
    namespacePath: null,
    interfaceName: "e1",
    mac: MAC[1],
    mtuBytes: 1450,
    isolated: false,
  } as const;
  const other = { ...port, id: "e2", interfaceName: "e2", mac: "02:42:0a:00:00:03" };
  const many = Array.from({ length: entries }, (_, i) => {
    const mac = `06:00:00:00:${(i >> 8).toString(16).padStart(2, "0")}:${(i & 255).toString(16).padStart(2, "0")}`;
    return { domain: "n1", mac, to: { port: "e1" } };
  });
  return {
    domains: [domain],
    ports: [port, other],
    fdb: [{ domain: "n1", mac: MAC[1], to: { port: "e1" } }, { domain: "n1", mac: MAC[0], to: { vtep: "10.9.0.2" } }, ...many],
    neighbors: [{ domain: "n1", address: "10.0.0.1", mac: MAC[0] }],
    vteps: [{ domain: "n1", address: "10.9.0.2", port: 4789 }],
    rules: [
      linkRule("e1", "e2", { protocol: "tcp", first: 80, last: 80 }),
      linkRule("e1", "e2", { protocol: "udp", first: 1, last: 65535 }),
    ],
  };
}

interface Rig {
  readonly shard: TestShard;
  readonly sync: TableSync;
  want(declaration: Declaration): Image;
  /** Calls that went past the only writer. */
  tamper(...rows: Row[]): void;
  /** What the engine really has. */
  engine(): Promise<Image | null>;
}

function rig(wrap?: (engine: EngineExports) => EngineExports, allKeys?: () => readonly AssociationKey[]): Rig {
  const shard = new TestShard("release", wrap);
  return {
    shard,
    sync: new TableSync(shard.requester, shard.rows.indexes, allKeys),
    want(declaration) {
      return shard.rows.image(desiredState({ test: declaration }), NOTHING_CAPTURED);
    },
    tamper(...rows) {
      const reply = shard.execute({ kind: "apply", generation: shard.shard.generation, rows: packRows(rows), release: [], attach: [] });
      if (reply.done !== rows.length) throw new Error(`refused: ${JSON.stringify(reply)}`);
    },
    engine() {
      return readTables(shard.requester, shard.rows.indexes, shard.shard.generation);
    },
  };
}

describe("an audit", () => {
  it("finds nothing to mend in what was written", async () => {
    const { sync, want } = rig();
    await sync.become(want(network()));
    expect(await sync.audit()).toEqual({ checked: 12, mended: 0 });
  });

  it("finds entries whose values are exchanged", async () => {
    const { sync, shard, want, tamper } = rig();
    await sync.become(want(network()));
    const domain = shard.rows.indexes.of(DOMAIN_INDEXES).indexOf("n1")!;
    const vtep = shard.rows.indexes.of(HOST_INDEXES).indexOf("10.9.0.2")!;
    tamper([FDB_SET, domain, ...macWords(MAC[0]), shard.port("e1"), 0], [FDB_SET, domain, ...macWords(MAC[1]), 0, vtep]);
    expect(await sync.audit()).toEqual({ checked: 12, mended: 2 });
  });

  it("mends what is missing, what is wrong and what is left over, and counts it", async () => {
    const made = rig();
    const { sync, shard, want, tamper } = made;
    await sync.become(want(network()));
    const domain = shard.rows.indexes.of(DOMAIN_INDEXES).indexOf("n1")!;
    const link = [RULE_LIST_CALLERS | (RULE_LENGTH_PORT << 8), 6, (80 << 16) | 80];
    tamper(
      [FDB_DELETE, domain, ...macWords(MAC[1])],
      [MEMBER_DELETE, domain, 1],
      addressRow(RULE_DELETE, [shard.port("e2"), ...link], [shard.port("e1"), 0, 0, 0]),
      addressRow(RULE_SET, [shard.port("e1"), ...link], [shard.port("e2"), 0, 0, 0]),
      addressRow(NEIGHBOR_SET, [domain, ...macWords("02:42:0a:00:00:99")], addressWords("10.0.0.1")),
      addressRow(NEIGHBOR_SET, [domain, ...macWords("02:42:0a:00:00:98")], addressWords("10.0.0.98")),
      [FDB_SET, domain, ...macWords("02:42:0a:00:00:98"), shard.port("e1"), 0],
      [PORT_SET, shard.port("e1"), PORT_TAP, domain, 1, 1450],
      [DOMAIN_SET, domain, 4097, 0, 9000, 1, 1],
    );
    expect((await sync.audit()).mended).toBe(9);
    expect(await made.engine()).toEqual(want(network()));
    expect((await sync.audit()).mended).toBe(0);
  });
});

it("an engine gets the generations of its domains again after a trap, and audits mend them", async () => {
  const { sync, shard, want, tamper, engine } = rig();
  shard.rows.generations.set("n1", 7);
  await sync.become(want(network()));
  expect(await engine()).toEqual(want(network()));
  shard.execute({ kind: "trap" });
  await sync.rebuilt(2);
  expect(await engine()).toEqual(want(network()));
  tamper(generationRow(shard.rows.indexes.of(DOMAIN_INDEXES).indexOf("n1")!, 6));
  expect(await sync.audit()).toEqual({ checked: 13, mended: 1 });
  expect(await engine()).toEqual(want(network()));
});

describe("members of a VIP that all hosts have", () => {
  const declaration = (family: 4 | 6): Declaration => {
    const [vip, address] = family === 4 ? ["10.8.0.2", "10.0.0.1"] : ["fd08::2", "fd00::1"];
    const [domain] = network().domains!;
    const shared = { domain: "ingress", vip };
    return {
      domains: [domain!, { ...domain!, id: "ingress", vni: 4098 }],
      vips: [{ domain: "ingress", address: vip, affinity: false }],
      backends: [
        { ...shared, address, mac: MAC[0], weight: 1, memberDomain: "n1" },
        { ...shared, ...hostBackend(2, vip), weight: 3 },
        { ...shared, ...hostBackend(70000, vip), weight: 0, isSpare: true },
      ],
    };
  };

  it.each([4, 6] as const)("are read back as they were written, for IPv%i", async (family) => {
    const made = rig();
    await made.sync.become(made.want(declaration(family)));
    expect(await made.engine()).toEqual(made.want(declaration(family)));
    expect(await made.sync.audit()).toEqual({ checked: 9, mended: 0 });
  });

  it("go with the domain in which they are, and come back with an audit", async () => {
    const made = rig();
    await made.sync.become(made.want(declaration(4)));
    made.tamper([DOMAIN_DELETE, made.shard.rows.indexes.of(DOMAIN_INDEXES).indexOf("n1")!]);
    expect((await made.engine())!.size).toBe(7);
    expect((await made.sync.audit()).mended).toBe(2);
    expect(await made.engine()).toEqual(made.want(declaration(4)));
  });
});

describe("a security association", () => {
  it("is read back as it was written, with all of a first number that takes more than 32 bits", async () => {
    const shard = new TestShard();
    shard.openEsp();
    const association = (direction: "in" | "out", firstSequence: number): AssociationDeclaration => ({
      ...{ id: direction, direction, peer: "10.9.0.2", vxlanPort: 4789, spi: 300, algorithm: "aes-256-gcm", icvBytes: 16, esn: true },
      ...{
        udpPort: 4500,
        innerChecksum: true,
        marksChecksums: false,
        packetLimit: Number.MAX_SAFE_INTEGER,
        byteLimit: 2 ** 50,
        firstSequence,
      },
      ...{ notify: true, current: direction === "out", key: new KeyMaterial(new Uint8Array(36)) },
    });
    const [incoming, outgoing] = [2 ** 40 + 0x80000001, Number.MAX_SAFE_INTEGER];
    shard.declare({ ...network(), associations: [association("in", incoming), association("out", outgoing)] });
    const { indexes } = shard.rows;
    expect(await readTables(shard.requester, indexes, 1)).toEqual(shard.image);
    const { views } = await readRegions(shard.requester, indexes, [ASSOCIATION_REGION, HOST_REGION]);
    const sequences = [...associationFigures(views[0]!, views[1]!)].map(({ sequence }) => sequence);
    expect(sequences).toEqual([BigInt(incoming), BigInt(outgoing)]);
  });
});

describe("keys of associations that stand", () => {
  const association: AssociationDeclaration = {
    ...{ id: "out", direction: "out", peer: "10.9.0.2", vxlanPort: 4789, spi: 300, algorithm: "aes-256-gcm", icvBytes: 16, esn: true },
    ...{ udpPort: 4500, innerChecksum: false, marksChecksums: true, packetLimit: 2 ** 40, byteLimit: 2 ** 50, firstSequence: 0 },
    ...{ notify: false, current: true, key: new KeyMaterial(new Uint8Array(36).fill(7)) },
  };

  it("come again with the tables when the first change after a rebuild is refused", async () => {
    const keys: AssociationKey[] = [];
    const { shard, sync, want } = rig(undefined, () => keys);
    shard.rows.hostPorts.setEsp([espPort("esp", "10.9.0.1")]);
    const standing = want({ ...network(), associations: [association] });
    const { indexes } = shard.rows;
    keys.push({ slot: indexes.of(ASSOCIATION_INDEXES).indexOf("out")!, algorithm: ALGORITHM_NUMBERS["aes-256-gcm"], key: association.key });
    await sync.become(standing, { release: [], attach: [{ port: shard.port("esp"), kind: "udp", fds: [101] }], keys });
    const speaks = (): number => {
      const before = shard.poller.sent.length;
      shard.execute({ kind: "probe", vtep: indexes.of(HOST_INDEXES).indexOf("10.9.0.2")!, what: PROBE_DUMMY });
      return shard.poller.sent.length - before;
    };
    expect(speaks()).toBe(1);
    shard.execute({ kind: "trap" });
    await expect(sync.become(want({ ...network(2000), associations: [association] }))).rejects.toMatchObject({
      code: "RESOURCE_EXHAUSTED",
    });
    expect(speaks()).toBe(1);
  });
});

describe("a change", () => {
  it("that the engine refuses is taken back whole", async () => {
    const made = rig();
    await made.sync.become(made.want(network()));
    await expect(made.sync.become(made.want(network(2000)))).rejects.toMatchObject({
      code: "RESOURCE_EXHAUSTED",
      message: expect.stringContaining("the table is full"),
    });
    expect(await made.engine()).toEqual(made.want(network()));
  });

  it("that finds no room is refused with what makes room in that table", async () => {
    const made = rig();
    const [domain] = network().domains!;
    const domains = Array.from({ length: 17 }, (_, n) => ({ ...domain!, id: `d${n}`, vni: 5000 + n }));
    const vteps = domains.flatMap(({ id }) =>
      Array.from({ length: 3900 }, (_, n) => ({ domain: id, address: `10.8.${n >> 8}.${n & 255}`, port: 4789 })),
    );
    await expect(made.sync.become(made.want({ domains, vteps }))).rejects.toThrow(/65536 pairs of an overlay and a peer: .*--network/);
    await expect(made.sync.become(made.want(network(2000)))).rejects.toThrow("start with more FDB slots");
  });

  it("that crosses a rebuild is computed anew, for an empty engine", async () => {
    const made = rig();
    await made.sync.become(made.want(network()));
    made.shard.execute({ kind: "trap" });
    await made.sync.become(made.want(network(10)));
    expect(await made.engine()).toEqual(made.want(network(10)));
    expect(await made.sync.rebuilt(2)).toBe(0); // the notice comes late: all is there
  });

  it("that traps the engine each time is given up, and what was there is there again", async () => {
    const made = rig((engine) => ({
      ...engine,
      domainSet(domain, vni, flags, mtuBytes, fdbLimit, fdbAgeS) {
        if (mtuBytes === 1234) engine.trap();
        return engine.domainSet(domain, vni, flags, mtuBytes, fdbLimit, fdbAgeS);
      },
    }));
    await made.sync.become(made.want(network()));
    const wrong = network();
    const poison = { ...wrong, domains: [{ ...wrong.domains![0]!, mtuBytes: 1234 }] };
    await expect(made.sync.become(made.want(poison))).rejects.toMatchObject({ code: "INTERNAL" });
    expect(await made.engine()).toEqual(made.want(network()));
  });
});

describe("a rebuilt engine", () => {
  it("gets all its tables again", async () => {
    const made = rig();
    await made.sync.become(made.want(network(100)));
    made.shard.execute({ kind: "trap" });
    expect(await made.engine()).toEqual(new Map());
    await made.sync.rebuilt(2);
    expect(await made.engine()).toEqual(made.want(network(100)));
  });
});

describe("a poller that takes no descriptor", () => {
  /** A TAP is to be handed from e1 to e2, and at each adding `before` may throw. */
  async function handing(before: (shard: TestShard) => void) {
    const made = rig();
    const { shard, sync, want } = made;
    const [image, { poller }] = [want(network()), shard];
    const [from, to] = [shard.port("e1"), shard.port("e2")];
    await sync.become(image, { release: [], attach: [{ port: from, kind: "tap", fds: [7] }] });
    const polled = new Set([from]);
    poller.addTap = (port) => {
      before(shard);
      polled.add(port);
    };
    poller.release = (port) => void polled.delete(port);
    const hand = () => sync.become(image, { release: [from], attach: [{ port: to, kind: "tap", fds: [7] }] });
    return { ...made, from, polled, hand };
  }

  it("has back what it let go of, if not at once then with an audit", async () => {
    let full = true;
    const { sync, from, polled, hand } = await handing(() => {
      if (full) throw new Error("EMFILE");
    });
    await expect(hand()).rejects.toMatchObject({ code: "UNAVAILABLE", message: expect.stringContaining("EMFILE") });
    await sync.audit();
    expect([...polled]).toEqual([]);
    full = false;
    await sync.audit();
    expect([...polled]).toEqual([from]);
  });

  it.each([
    ["the next change", false],
    ["none that a change lets go of", true],
  ])("or with %s", async (_what, lets) => {
    let full = true;
    const { sync, want, from, polled, hand } = await handing(() => {
      if (full) throw new Error("EMFILE");
    });
    await expect(hand()).rejects.toThrow("EMFILE");
    full = false;
    await sync.become(want(network(1)), { release: lets ? [from] : [], attach: [] });
    await sync.audit();
    expect([...polled]).toEqual(lets ? [] : [from]);
  });

  it("has it back where the engine traps meanwhile", async () => {
    let first = true;
    const made = await handing((shard) => {
      if (!first) return;
      first = false;
      shard.execute({ kind: "trap" });
      throw new Error("EMFILE");
    });
    await expect(made.hand()).rejects.toThrow("EMFILE");
    expect([...made.polled]).toEqual([made.from]);
    expect(await made.engine()).toEqual(made.want(network()));
  });
});
