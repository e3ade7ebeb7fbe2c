// weft cluster keys, weft sa: the keys of encrypted networks, and the security associations that use them. Nothing secret is printed,
// except a new seed.
import { randomBytes } from "node:crypto";
import { type Command, Option } from "commander";
import type { Association__Output } from "../api/generated/weft/v1/Association.ts";
import type { KeyedPeer__Output } from "../api/generated/weft/v1/KeyedPeer.ts";
import { KEY_FILE_PREFIX } from "../api/key-file.ts";
import { type Phrase, remedy, render, say } from "../base/phrase.ts";
import { someOf } from "../base/text.ts";
import { isRoamingAddress } from "../net/roaming-address.ts";
import { pathText } from "./cluster-state.ts";
import { addCommand, addGroup } from "./command.ts";
import type { CliRun } from "./session.ts";
import { ago, amount, figure, span } from "./text.ts";

const SEED_BYTES = 32;
const WITHOUT_PEERS =
  "is encrypted, but none of its peers has keys, so it reaches no other host: create a key file with `weft cluster keys new`, and run `weft peer add --key-file FILE ADDRESS` on both hosts";

/** A peer with a different seed can't be distinguished from one that is down. */
const OF_STATIC_PEER =
  "run `weft peer add --key-file FILE` there with this host's address and the same key file, give both hosts the same --local-id and --peer-id, swapped, or none, and open UDP port 4500 between the hosts (IP protocol 50 with --esp-transport raw)";

const OF_HOST = "check that its daemon is running, and that UDP port 4500 is open in both directions";

/** `keys ls` can't tell this yet: a peer that receives nothing is still heard. */
const OF_UNANSWERED =
  "check that the daemon is running there, and that UDP port 4500 is open in both directions (IP protocol 50 with --esp-transport raw). In a cluster, `weft status` on both hosts names a closed port";

/** "peer 192.0.2.2", "host db-1 (192.0.2.2)" */
const peerText = ({ address, node }: KeyedPeer__Output): string => (node === "" ? `peer ${address}` : `host ${node} (${address})`);

/** How long a peer must be silent before it is reported. Shorter pauses are normal. */
const SILENCE_MS = 30_000;
/** How many packets must be unanswered. A few may have been lost, or need no answer. */
const UNANSWERED_MIN = 3;

/** Pairs with forward secrecy rekey at least once an hour. */
const OVERDUE_MS = 65 * 60_000;

const passage = ({ espTransport }: KeyedPeer__Output): string =>
  espTransport === "raw" ? "IP protocol 50 passes" : "UDP port 4500 is open";

/** Returns what may be wrong with a peer that has sent something before; null: nothing. */
function silence(peer: KeyedPeer__Output, nowMs: number): Phrase | null {
  const { heardAt, sentSince } = peer;
  if (heardAt === "" || nowMs - Date.parse(heardAt) < SILENCE_MS || Number(sentSince) < UNANSWERED_MIN) return null;
  const hasKeyFile = peer.node === "" && peer.encryption === "key";
  const sameFile = hasKeyFile ? " that it still has the same key file," : "";
  return say`${peerText(peer)} was last heard ${ago(heardAt, nowMs).toLowerCase()}, and ${sentSince} packets to it since then got no answer: ${remedy`check that its daemon is running,${sameFile} and that ${passage(peer)} in both directions`}`;
}

/** Returns why nothing arrives from a peer with keys; null: something does. */
export function silentPeer(peer: KeyedPeer__Output, nowMs: number): Phrase | null {
  // Laptops come and go. `weft node ls` explains why a live one can't be reached.
  if (peer.way?.kind === "none" && isRoamingAddress(peer.address)) return null;
  if (peer.heard || peer.encryption !== "key") return silence(peer, nowMs);
  // Hosts of a cluster get their keys at almost the same time, and then greet each other.
  const isNew = peer.since === "" || nowMs - Date.parse(peer.since) < SILENCE_MS;
  if (peer.node !== "" && isNew) return null;
  return say`${peerText(peer)} hasn't completed a handshake yet: ${remedy`${peer.node === "" ? OF_STATIC_PEER : OF_HOST}`}`;
}

/** Being heard only proves one direction. Returns what shows that the other one fails; null: nothing does. */
function oneWayPeer(peer: KeyedPeer__Output): Phrase | null {
  const { address, heardAt, way, since, forwardSecrecy } = peer;
  if (heardAt === "") return null;
  const advice = remedy`check that ${passage(peer)} in both directions`;
  // Laptops come and go.
  if (way?.kind === "none") return isRoamingAddress(address) ? null : say`nothing reaches ${peerText(peer)} (${way.reason}): ${advice}`;
  const isOverdue = forwardSecrecy && Date.parse(heardAt) - Date.parse(since) >= OVERDUE_MS;
  return isOverdue ? say`${peerText(peer)} is heard, but hasn't completed the hourly handshake: ${advice}` : null;
}

const peerRow = (peer: KeyedPeer__Output) => ({
  Address: peer.address,
  Hostname: peer.node,
  Encryption: peer.encryption,
  ForwardSecrecy: peer.forwardSecrecy,
  Handshake: peer.handshake,
  Transport: peer.way?.overTcp ? "tcp" : peer.espTransport,
  Mtu: peer.mtuBytes || null,
  Index: peer.index === undefined ? null : Number(peer.index),
  Since: peer.forwardSecrecy && !peer.heard ? "" : peer.since,
  Heard: peer.heard,
  Remote: peer.espRemote,
  HeardAt: peer.heardAt,
  SentSince: figure(peer.sentSince),
  Way: pathText(peer.way),
});

/** Adds `weft sa`. */
export function register(program: Command, host: CliRun): void {
  registerAssociations(program, host);
}

/** Adds `keys` to `weft cluster`. */
export function registerKeys(cluster: Command, host: CliRun): void {
  const keys = addGroup(cluster, "keys", "Manage the keys of encrypted networks");
  registerNew(keys, host);
  registerRotate(keys, host);
  registerList(keys, host);
}

function registerNew(parent: Command, host: CliRun): void {
  addCommand(parent, host, {
    usage: "new",
    summary: "Print a new key file for two static peers; works without a daemon",
    examples: [
      "(umask 077; weft cluster keys new > pair.key)   # then copy the file to the other host",
      "weft peer add --key-file pair.key 192.0.2.2     # on 192.0.2.1",
      "weft peer add --key-file pair.key 192.0.2.1     # on 192.0.2.2",
    ],
    async run(session) {
      const seed = randomBytes(SEED_BYTES);
      session.print(`${KEY_FILE_PREFIX}${seed.toString("base64")}\n`);
      seed.fill(0);
    },
  }).addOption(new Option("--handshake", "has no effect, and is accepted for existing scripts").hideHelp());
}

function registerRotate(parent: Command, host: CliRun): void {
  addCommand(parent, host, {
    usage: "rotate",
    summary: "Change the keys of all peers that have a seed, without losing packets",
    examples: ["weft cluster keys rotate"],
    async run(session) {
      const { pairs, unanswered } = await session.client.call("key", "Rotate", {});
      session.printObject(
        { Pairs: pairs, Unanswered: unanswered },
        () => `${pairs} ${pairs === 1 ? "pair has a new key" : "pairs have new keys"}\n`,
      );
      if (unanswered.length > 0)
        session.report(`warning: no answer from ${someOf(unanswered)}, whose keys only change with one: ${OF_UNANSWERED}`);
    },
  });
}

function registerList(parent: Command, host: CliRun): void {
  addCommand(parent, host, {
    usage: "ls",
    summary: "List the peers that have keys, with their kind of handshake, forward secrecy (PFS) and faults",
    examples: ["weft cluster keys ls", "weft cluster keys ls --format json"],
    async run(session) {
      const { peers, networksAlone } = await session.client.call("key", "List", {});
      const now = Date.now();
      const hasNames = peers.some(({ node }) => node !== "");
      const hasShrunk = peers.some(({ mtuShrunk }) => mtuShrunk);
      session.printList(peers.map(peerRow), {
        header: [
          "PEER",
          "ENCRYPTION",
          "PFS",
          "TRANSPORT",
          "INDEX",
          "KEY SINCE",
          "HEARD",
          ...(hasNames ? ["HOSTNAME"] : []),
          ...(hasShrunk ? ["MTU"] : []),
        ],
        cells: (one) => [
          one.Address,
          one.Handshake || one.Encryption,
          one.ForwardSecrecy ? "yes" : "no",
          one.Transport,
          one.Index === null ? "" : String(one.Index),
          one.Since === "" ? "" : ago(one.Since, now),
          one.HeardAt === "" ? (one.Heard ? "yes" : "no") : `yes, ${ago(one.HeardAt, now).toLowerCase()}`,
          ...(hasNames ? [one.Hostname] : []),
          ...(hasShrunk ? [String(one.Mtu ?? "")] : []),
        ],
        id: (one) => one.Address,
        whole: [0, 7],
        right: [4],
      });
      for (const peer of peers) {
        const reason = silentPeer(peer, now) ?? oneWayPeer(peer);
        if (reason !== null) session.report(render(reason));
      }
      for (const network of networksAlone.sort()) session.report(`network ${network} ${WITHOUT_PEERS}`);
    },
  }).alias("list");
}

const associationRow = (one: Association__Output) => ({
  Spi: `0x${one.spi.toString(16).padStart(8, "0")}`,
  Peer: one.peer,
  Direction: one.direction,
  Algorithm: one.algorithm,
  Transport: one.espTransport,
  Current: one.current,
  AgeS: one.ageS,
  Packets: figure(one.packets),
  Bytes: figure(one.bytes),
  Sequence: figure(one.sequence),
  Replayed: figure(one.replayed),
  Late: figure(one.late),
  Forged: figure(one.forged),
  Malformed: figure(one.malformed),
  Esn: one.esn,
  IcvBytes: one.icvBytes,
  PathMtu: one.pathMtuBytes,
});

function registerAssociations(program: Command, host: CliRun): void {
  addCommand(program, host, {
    usage: "sa [network]",
    summary: "Show the security associations of encrypted networks, without their keys",
    examples: ["weft sa", "weft sa prod                            # only with the peers of network prod", "weft sa --format json"],
    async run(session, [network]) {
      const { associations } = await session.client.call("key", "Associations", { network: network ?? "" });
      session.printList(associations.map(associationRow), {
        // These columns fit into 80 characters. JSON has all fields.
        header: ["SPI", "PEER", "DIR", "ALGORITHM", "AGE", "PACKETS", "BYTES", "REPLAY"],
        cells: (one) => [
          ...[one.Spi, one.Peer, `${one.Direction}${one.Current ? "*" : ""}`, one.Algorithm, span(one.AgeS)],
          ...[one.Packets, one.Bytes, Number(one.Replayed) + Number(one.Late)].map((value) => amount(Number(value))),
        ],
        id: (one) => one.Spi,
        whole: [0],
        right: [5, 6, 7],
      });
    },
  });
}
