// weft peer: static peers of overlay networks, and the secrets for encrypted ones. A secret is sent over the daemon's Unix socket and then
// overwritten in memory. No part of it is printed.

import { isUtf8 } from "node:buffer";
import type { Command } from "commander";
import { ESP_UDP_PORT } from "../../wasm/shared/protocol.ts";
import type { StaticPeer__Output } from "../api/generated/weft/v1/StaticPeer.ts";
import { NOT_UTF8 } from "../base/text-input.ts";
import { bracketed } from "../net/text.ts";
import { addCommand, addGroup, integer } from "./command.ts";
import { UsageError } from "./errors.ts";
import { readSecretFile, sourceOf } from "./secret-file.ts";
import type { CliRun, CliSession } from "./session.ts";

const row = (peer: StaticPeer__Output) => ({
  Address: peer.address,
  Port: peer.port,
  Network: peer.networkName || (peer.networkId === "" ? "*" : peer.networkId),
  Encryption: peer.encryption,
  ForwardSecrecy: peer.forwardSecrecy,
  Transport: peer.espTransport,
  Remote: peer.espRemote,
  LocalId: peer.localId,
  PeerId: peer.peerId,
  LeftOutOf: [...peer.leftOutOf],
  CreatedAt: peer.createdAt,
});

/** "key, udp", behind a NAT "key, udp at 198.51.100.7:61000", without keys "none, left out of prod" */
function encryptionText({ Address, Encryption, Transport, Remote, LeftOutOf }: ReturnType<typeof row>): string {
  if (LeftOutOf.length > 0) return `${Encryption}, left out of ${LeftOutOf.join(" ")}`;
  if (Transport === "") return Encryption;
  const isAtOwnAddress = Remote === "" || Remote === `${bracketed(Address)}:${ESP_UDP_PORT}`;
  return `${Encryption.replace("-", " ")}, ${Transport}${isAtOwnAddress ? "" : ` at ${Remote}`}`;
}

function forwardSecrecyText({ Encryption, ForwardSecrecy }: ReturnType<typeof row>): string {
  if (Encryption === "none") return "";
  return ForwardSecrecy ? "yes" : "no";
}

interface AddFlags {
  readonly network?: string;
  readonly port?: number;
  readonly keyFile?: string;
  readonly saFile?: string;
  readonly espTransport?: string;
  readonly localId?: string;
  readonly peerId?: string;
}

/** The API takes an empty name for all networks, so an unset variable must not get there. */
function networkName(text: string): string {
  if (text === "") throw new UsageError("--network is empty: name a network, or leave out the option to mean all overlay networks");
  return text;
}

/** Returns bytes, which can be erased afterwards. The daemon decodes them, but doesn't know the file's name for its error. */
async function readKeys(session: CliSession, flag: string, path: string | undefined): Promise<Buffer> {
  if (path === undefined) return Buffer.alloc(0);
  const bytes = await readSecretFile(session, flag, path, "keys");
  if (!isUtf8(bytes)) throw new UsageError(`${flag}: ${sourceOf(path)}: ${NOT_UTF8}`);
  return bytes;
}

async function add(session: CliSession, address: string, flags: AddFlags): Promise<void> {
  if (flags.keyFile !== undefined && flags.saFile !== undefined) throw new UsageError("use --key-file or --sa-file, not both");
  const keyFile = await readKeys(session, "--key-file", flags.keyFile);
  const saFile = await readKeys(session, "--sa-file", flags.saFile);
  try {
    const { peer } = await session.client.call("staticPeer", "Add", {
      address,
      port: flags.port ?? 0,
      network: flags.network ?? "",
      ...{ keyFile, saFile, espTransport: flags.espTransport ?? "", localId: flags.localId ?? "", peerId: flags.peerId ?? "" },
    });
    const added = row(peer!);
    if (added.LeftOutOf.length > 0)
      session.report(`warning: ${address} has no keys and is left out of encrypted networks: ${added.LeftOutOf.join(", ")}`);
    session.printObject(added, () => `${added.Address}\n`);
  } finally {
    keyFile.fill(0);
    saFile.fill(0);
  }
}

export function register(program: Command, host: CliRun): void {
  const peer = addGroup(program, "peer", "Manage static peers: hosts outside the cluster that share overlay networks");
  registerAdd(peer, host);
  registerRemove(peer, host);
  registerList(peer, host);
}

function registerAdd(peer: Command, host: CliRun): void {
  addCommand<AddFlags>(peer, host, {
    usage: "add <address>",
    summary: "Add a host outside the cluster to all overlay networks, or to one",
    examples: [
      "weft peer add 192.0.2.2",
      "weft peer add 192.0.2.3 --port 8472 --network prod",
      "weft peer add --key-file pair.key 192.0.2.2          # also for encrypted networks; both hosts need the same file",
      "weft peer add --sa-file kernel.json 192.0.2.4        # a host that doesn't run Weft",
    ],
    run: (session, [address], flags) => add(session, address!, flags),
  })
    .option("--network <network>", "add it only to this network (default: all overlay networks)", networkName)
    .option("--port <port>", "UDP port on which it receives VXLAN (default: the same as this host)", integer("--port", 1, 65535))
    .option("--key-file <file>", "the pair's key file, from `weft cluster keys new`; - for stdin")
    .option("--sa-file <file>", "file with security associations as JSON, see docs/peers.md; - for stdin")
    .option("--esp-transport <transport>", "with --key-file: udp (port 4500, the default) or raw (IP protocol 50)")
    .option("--local-id <name>", "with --key-file, if a NAT changes addresses: a name for this host")
    .option("--peer-id <name>", "with --local-id: a name for the peer; on the other host, swap the two names");
}

function registerRemove(peer: Command, host: CliRun): void {
  addCommand<{ network?: string }>(peer, host, {
    usage: "rm <peer...>",
    summary: "Remove static peers",
    examples: ["weft peer rm 192.0.2.2", "weft peer rm --network prod 192.0.2.3"],
    async run(session, addresses, flags) {
      await session.forEach(addresses, async (address) => {
        const { peer: removed } = await session.client.call("staticPeer", "Remove", { address, network: flags.network ?? "" });
        session.print(`${removed!.address}\n`);
      });
    },
  })
    .alias("remove")
    .option("--network <network>", "network that was given to `weft peer add`", networkName);
}

function registerList(peer: Command, host: CliRun): void {
  addCommand(peer, host, {
    usage: "ls",
    summary: "List static peers",
    examples: ["weft peer ls"],
    async run(session) {
      const { peers } = await session.client.call("staticPeer", "List", {});
      session.printList(peers.map(row), {
        header: ["ADDRESS", "PORT", "NETWORK", "ENCRYPTION", "CREATED", "PFS"],
        cells: (one) => [one.Address, String(one.Port), one.Network, encryptionText(one), one.CreatedAt, forwardSecrecyText(one)],
        id: (one) => one.Address,
        whole: [0],
      });
    },
  }).alias("list");
}
