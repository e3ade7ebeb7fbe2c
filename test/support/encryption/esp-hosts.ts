// Weft as one end of an encrypted overlay, with security associations from the test: a data path on a host of the lab, with one network and
// one sandbox. The test chooses the other end.
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { WeftDatapath } from "../../../src/datapath/datapath.ts";
import type { AssociationDeclaration, EspAlgorithm } from "../../../src/datapath/declarations.ts";
import { keyBytes } from "../../../src/datapath/esp-algorithms.ts";
import { KeyMaterial } from "../../../src/datapath/key-material.ts";
import type { Host, Lab } from "../hosts.ts";

export const ESP_VNI = 4097;

/** How one direction is protected, with a key that the test knows. */
export interface TestAssociation {
  readonly spi: number;
  readonly algorithm: EspAlgorithm;
  readonly esn: boolean;
  readonly transport: "udp" | "raw";
  /** Default: 16. */
  readonly icvBytes?: 8 | 12 | 16;
  /** Key and salt. */
  readonly key: Uint8Array;
}

export function testAssociation(spi: number, more: Partial<Omit<TestAssociation, "spi" | "key">> = {}): TestAssociation {
  const algorithm = more.algorithm ?? "aes-128-gcm";
  const key = Uint8Array.from({ length: keyBytes(algorithm) + 4 }, (_, i) => (spi * 7 + i * 31) & 0xff);
  return { algorithm, esn: true, transport: "udp", ...more, spi, key };
}

/** Converts it to the data path's declaration. */
export function declared(
  association: TestAssociation,
  direction: "in" | "out",
  peer: string,
  more: Partial<AssociationDeclaration> = {},
): AssociationDeclaration {
  const { spi, algorithm, esn, transport, icvBytes = 16, key } = association;
  return {
    id: `${direction}/${spi.toString(16)}`,
    direction,
    peer,
    vxlanPort: 4789,
    spi,
    algorithm,
    icvBytes,
    esn,
    udpPort: transport === "udp" ? 4500 : null,
    innerChecksum: peer.includes(":"),
    marksChecksums: false,
    packetLimit: esn ? 2 ** 40 : 2 ** 32 - 1,
    byteLimit: 2 ** 50,
    firstSequence: 0,
    notify: direction === "in",
    current: direction === "out",
    key: new KeyMaterial(key.slice()),
    ...more,
  };
}

export interface EspEnd {
  readonly datapath: WeftDatapath;
  readonly sandbox: Host;
}

export interface EspEndOptions {
  /** The host and the addresses for VXLAN and ESP. */
  readonly host: Host;
  readonly name: string;
  readonly addresses: readonly string[];
  readonly peers: readonly string[];
  readonly inner: readonly string[];
  readonly mac: string;
  readonly mtuBytes: number;
  /** Default: true. */
  readonly encrypted?: boolean;
}

/**
 * Starts a data path with one network and one sandbox. An encrypted network starts without security associations, and so without traffic.
 * The lab stops the data path.
 */
export async function espEnd(lab: Lab, options: EspEndOptions): Promise<EspEnd> {
  const { host, name, addresses, peers, mac, mtuBytes } = options;
  const sandbox = await lab.host(`${name}s`);
  const stateDir = mkdtempSync(join(tmpdir(), "weft-t"));
  lab.defer(() => rmSync(stateDir, { recursive: true }));
  const datapath = new WeftDatapath();
  await datapath.start({ stateDir, auditIntervalS: 0, underlayAddresses: addresses, underlayNamespacePath: host.path, crypto: "native" });
  lab.defer(() => datapath.stop({ keepInterfaces: false }));
  await datapath.declare("net", {
    domains: [
      {
        id: "n1",
        vni: ESP_VNI,
        mtuBytes,
        learning: true,
        proxyNeighbors: false,
        clampMss: true,
        fdbLimit: 100,
        fdbAgeS: 300,
        encrypted: options.encrypted ?? true,
      },
    ],
    vteps: peers.map((address) => ({ domain: "n1", address, port: 4789 })),
  });
  await datapath.declare("endpoint", {
    ports: [{ kind: "tap", id: "e1", domain: "n1", namespacePath: sandbox.path, interfaceName: "eth0", mac, mtuBytes, isolated: false }],
  });
  const inner = options.inner.map((address) => `address add ${address} dev eth0 nodad`);
  await sandbox.ip([...inner, "link set eth0 up"].join("\n"));
  return { datapath, sandbox };
}

/** Returns the drop reasons whose counters have increased. */
export async function drops(datapath: WeftDatapath): Promise<Record<string, bigint>> {
  const stats = await datapath.stats();
  return Object.fromEntries(stats.drops.filter(({ value }) => value > 0n).map(({ name, value }) => [name, value]));
}
