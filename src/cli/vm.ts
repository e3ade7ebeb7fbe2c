// weft vm: virtual machines on Weft's networks. Weft doesn't start them: it prints what QEMU and others need to know.

import type { Command } from "commander";
import type { Sandbox__Output } from "../api/generated/weft/v1/Sandbox.ts";
import type { SandboxEndpoint__Output } from "../api/generated/weft/v1/SandboxEndpoint.ts";
import { unavailable } from "../base/errors.ts";
import { refuseShortId } from "../base/references.ts";
import { shellWord } from "../base/shell-word.ts";
import { monitorWords, qemuPath } from "../net/machine-sockets.ts";
import { bareAddress } from "../net/text.ts";
import { ownUid } from "../system/folders.ts";
import { channels } from "../system/local-channel.ts";
import { addCommand, addGroup, collect, collectList, integer } from "./command.ts";
import { withDhcpNotice } from "./dhcp-wait.ts";
import { sandboxRow } from "./documents.ts";
import { UsageError } from "./errors.ts";
import {
  changedLists,
  createRequest,
  EGRESS_HELP,
  INGRESS_HELP,
  type ListFlags,
  listOptions,
  type SandboxFlags,
  weight,
} from "./sandbox-flags.ts";
import type { CliRun, CliSession } from "./session.ts";
import { userOf } from "./user.ts";

const USUAL_MTU_BYTES = 1500;
const MTU_MAX_BYTES = 65_520;

export function register(program: Command, host: CliRun): void {
  const vm = addGroup(program, "vm", "Connect virtual machines to networks");
  for (const add of [registerCreate, registerList, registerShow, registerUpdate, registerRemove]) add(vm, host);
}

interface CreateFlags extends SandboxFlags {
  readonly name?: string;
  readonly owner?: string;
  readonly mtu?: number;
  readonly tap?: boolean;
}

function registerCreate(parent: Command, host: CliRun): void {
  addCommand<CreateFlags>(parent, host, {
    usage: "create [name]",
    summary: "Create NICs for a virtual machine, and print how to start it with them",
    examples: [
      "weft vm create --network shop db",
      "weft vm create --network shop,ip=10.2.0.9 --network back -p 5432:5432 db      # two NICs, and a published port",
      "weft vm create --network shop --owner alice db                                # Alice's programs may use its sockets",
      "weft vm create --network shop --tap db                                        # for Firecracker, Cloud Hypervisor and libvirt",
    ],
    remote: "there",
    async run(session, [given], flags) {
      requireUnixSockets();
      const request = createRequest(given ?? flags.name, flags, {});
      const machine = { ownerUid: ownerOf(flags.owner, session.host.env), mtuBytes: flags.mtu ?? 0, taps: flags.tap ?? false };
      const call = session.client.call("sandbox", "Create", { ...request, machine });
      const { sandbox } = await withDhcpNotice(session, request.attachments, call);
      session.reportWarnings(sandbox!.warnings);
      if (session.quiet) session.print(`${sandbox!.id}\n`);
      else session.printObject(document(sandbox!), () => words(sandbox!));
    },
  })
    .option(
      "--network <network>",
      "add a NIC on a network: NET[,KEY=VALUE]... with the keys ip, ip6, mac, alias, gw-priority; repeatable",
      collect,
    )
    .option("--owner <user>", "user who runs the machine (default: you, even with sudo)")
    .option("--mtu <bytes>", `MTU of its NICs (default: ${USUAL_MTU_BYTES})`, integer("--mtu", 68, MTU_MAX_BYTES))
    .option("--tap", "create TAP interfaces on the host, for programs that don't support sockets")
    .option("-p, --publish <spec>", "publish a port or range: [IP:][HOST_PORT:]PORT[/tcp|udp|sctp]; repeatable", collect)
    .option("--hostname <name>", "host name that DHCP assigns (default: its name, or its short id if that isn't a valid host name)")
    .option("--domainname <name>", "domain name that DHCP assigns")
    .option("--dns <address>", "DNS server for names outside Weft's networks; repeatable (default: the host's)", collect)
    .option("--dns-search <domain>", "DNS search domain; repeatable", collect)
    .option("--egress <list>", EGRESS_HELP, collectList)
    .option("--ingress <list>", INGRESS_HELP, collectList)
    .option("--service <service>", "add the machine to this service; without --network, it also joins the service's networks")
    .option("--service-weight <number>", "load balancing weight, relative to the service's other members (default: 1)", weight)
    .option("-l, --label <key=value>", "set a label; repeatable", collect);
}

/** With -H, this runs on the other host. */
function requireUnixSockets(): void {
  if (channels.areUnixSockets) return;
  throw unavailable(
    "virtual machines can't connect on Windows: QEMU would need a TCP port or a named pipe, which all users of this computer can open; " +
      "run the daemon and QEMU in WSL, or create the machine on a Linux host, with -H",
  );
}

/** Returns the id of a user given by name or number; by default, of the user who runs this command. */
function ownerOf(owner: string | undefined, env: Readonly<Record<string, string | undefined>>): number {
  const uid = ownUid();
  if (owner === undefined) return uid === 0 && /^\d+$/.test(env.SUDO_UID ?? "") ? Number(env.SUDO_UID) : uid;
  return userOf(owner).uid;
}

const cardsOf = ({ endpoints }: Sandbox__Output): SandboxEndpoint__Output[] => endpoints.filter(({ endpoint }) => endpoint!.card !== null);

function document(sandbox: Sandbox__Output) {
  return {
    ID: sandbox.id,
    Name: sandbox.name,
    Owner: sandbox.machine?.ownerUid ?? 0,
    Monitor: sandbox.machine?.monitorPath ?? "",
    Cards: cardsOf(sandbox).map(({ endpoint, network }) => ({
      Network: network!.name,
      MacAddress: endpoint!.mac,
      Addresses: addresses(endpoint!),
      MTU: endpoint!.card!.mtuBytes,
      Datagram: endpoint!.card!.datagramPath,
      Stream: endpoint!.card!.streamPath,
      Machine: endpoint!.card!.machinePath,
      Tap: endpoint!.card!.tap,
    })),
  };
}

const addresses = ({ ipv4, ipv6 }: { readonly ipv4: string; readonly ipv6: string }): string[] =>
  [ipv4, ipv6].filter((one) => one !== "").map(bareAddress);

type Card = ReturnType<typeof document>["Cards"][number];

function words(sandbox: Sandbox__Output): string {
  const { Cards: cards, Monitor } = document(sandbox);
  const places = cardsOf(sandbox).map(
    ({ endpoint, network }) => `${addresses(endpoint!).join(" and ") || "no address"} on ${network!.displayName}`,
  );
  const usages = sandbox.machine?.taps ? tapUsages(cards) : socketUsages(cards);
  if (sandbox.service && Monitor !== "") usages.push(["QEMU also needs this if the service has --sleep", `  ${monitorWords(Monitor)}`]);
  const lines = usages.map(([program, text]) => `${program}:\n${text}`);
  return [`${sandbox.name} has ${places.join(", ")}. It is configured by DHCP when you start it with:`, "", ...lines, ""].join("\n");
}

/** A line for each NIC, joined with the shell's line continuations. */
const each = (cards: readonly Card[], line: (card: Card, id: string) => string): string =>
  cards.map((card, index) => `  ${line(card, `net${index}`)}`).join(" \\\n");

const device = ({ MacAddress, MTU }: Card, id: string): string =>
  `-device virtio-net-pci,netdev=${id},mac=${MacAddress}${MTU === USUAL_MTU_BYTES ? "" : `,host_mtu=${MTU}`}`;

/** All find the daemon again after it restarts, except QEMU 7 over a stream. QEMU 9.2 has renamed its option for that. */
function socketUsages(cards: readonly Card[]): [string, string][] {
  const datagram = (card: Card, id: string): string =>
    `-netdev dgram,id=${id},local.type=unix,local.path=${qemuPath(card.Machine)},remote.type=unix,remote.path=${qemuPath(card.Datagram)} \\\n  ${device(card, id)}`;
  const stream = (reconnect: string): string =>
    each(cards, (card, id) => {
      return `-netdev stream,id=${id},server=off,${reconnect}addr.type=unix,addr.path=${qemuPath(card.Stream)} \\\n  ${device(card, id)}`;
    });
  const krun = (type: string, path: "Datagram" | "Stream"): [string, string] => [
    "Programs with libkrun",
    each(cards, (card) => `--device virtio-net,type=${type},path=${shellWord(card[path])},mac=${card.MacAddress}`),
  ];
  const streams: [string, string][] = [
    ["QEMU 9.2 or newer, over a stream socket", stream("reconnect-ms=1000,")],
    ["QEMU 8.0 to 9.1, over a stream socket", stream("reconnect=1,")],
  ];
  // A portable daemon has no datagram sockets.
  if (cards.every(({ Datagram }) => Datagram === ""))
    return [...streams, ["QEMU 7.2, which doesn't reconnect after a restart of the daemon", stream("")], krun("unixstream", "Stream")];
  return [["QEMU 7.2 or newer", each(cards, datagram)], ...streams, krun("unixgram", "Datagram")];
}

function tapUsages(cards: readonly Card[]): [string, string][] {
  const firecracker = cards.map(({ Tap, MacAddress }, index) => ({ iface_id: `eth${index}`, guest_mac: MacAddress, host_dev_name: Tap }));
  const qemu = (card: Card, id: string): string =>
    `-netdev tap,id=${id},ifname=${card.Tap},script=no,downscript=no \\\n  ${device(card, id)}`;
  const libvirt = (card: Card): string =>
    `  <interface type="ethernet"><target dev="${card.Tap}" managed="no"/><mac address="${card.MacAddress}"/><model type="virtio"/></interface>`;
  return [
    ["Firecracker, in its configuration", `  "network-interfaces": ${JSON.stringify(firecracker)}`],
    ["Cloud Hypervisor", each(cards, ({ Tap, MacAddress }) => `--net tap=${Tap},mac=${MacAddress}`)],
    ["libvirt", cards.map(libvirt).join("\n")],
    ["QEMU", each(cards, qemu)],
  ];
}

const listVms = async (session: CliSession): Promise<Sandbox__Output[]> =>
  (await session.client.call("sandbox", "List", { filters: [] })).sandboxes.filter(({ machine }) => machine !== null);

function registerList(parent: Command, host: CliRun): void {
  addCommand(parent, host, {
    usage: "ls",
    summary: "List virtual machines",
    examples: ["weft vm ls", "weft vm ls --format json"],
    remote: "there",
    async run(session) {
      const nowMs = Date.now();
      const rows = (await listVms(session)).map((one) => ({ ...sandboxRow(one, nowMs), Owner: one.machine!.ownerUid }));
      session.printList(rows, {
        header: ["ID", "NAME", "NETWORKS", "ADDRESSES", "PORTS", "OWNER", "CREATED"],
        cells: (row) => [row.ID, row.Name, row.DisplayNetworks, row.Addresses, row.Ports, String(row.Owner), row.RunningFor],
        id: (row) => row.ID,
        whole: [0, 1],
      });
    },
  }).alias("list");
}

function registerShow(parent: Command, host: CliRun): void {
  addCommand(parent, host, {
    usage: "show <vm>",
    summary: "Show how to start a virtual machine with its NICs",
    examples: ["weft vm show db", "weft vm show --format '{{(index .Cards 0).Datagram}}' db"],
    remote: "there",
    async run(session, [reference]) {
      const { sandbox } = await session.client.call("sandbox", "Inspect", { sandbox: reference! });
      requireMachine(sandbox!);
      requireUnixSockets();
      session.printObject(document(sandbox!), () => words(sandbox!));
    },
  });
}

function registerUpdate(parent: Command, host: CliRun): void {
  const command = addCommand<ListFlags>(parent, host, {
    usage: "update <name>",
    summary: "Change a virtual machine's --egress and --ingress allowlists; other connections stay open",
    examples: ["weft vm update --ingress web:5432 db", "weft vm update --no-egress db"],
    remote: "there",
    async run(session, [reference], flags) {
      const { sandbox } = await session.client.call("sandbox", "Update", { sandbox: reference!, ...changedLists(flags) });
      session.reportWarnings(sandbox!.warnings);
      session.print(`${sandbox!.name}\n`);
    },
  });
  listOptions(command);
}

function registerRemove(parent: Command, host: CliRun): void {
  addCommand<{ force?: boolean }>(parent, host, {
    usage: "rm <vm...>",
    summary: "Disconnect virtual machines from their networks; the machines keep running",
    examples: ["weft vm rm db"],
    remote: "there",
    run: (session, references, { force = false }) =>
      session.forEach(references, async (reference) => {
        const { sandbox } = await session.client.call("sandbox", "Inspect", { sandbox: reference });
        refuseShortId("sandbox", reference, sandbox!);
        requireMachine(sandbox!);
        await session.client.call("sandbox", "Remove", { sandbox: sandbox!.id, force });
        session.print(`${sandbox!.name}\n`);
      }),
  })
    .alias("remove")
    .option("-f, --force", "remove the machine even if cleaning up fails");
}

function requireMachine({ name, machine }: Sandbox__Output): void {
  if (machine === null) throw new UsageError(`${name} is a sandbox, not a virtual machine: see \`weft sandbox --help\``);
}
