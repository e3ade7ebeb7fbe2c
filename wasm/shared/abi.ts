// Layouts and numbers that engine and host share. They travel in captures, traces and metrics, so the lists are APPEND ONLY.

/** Raised whenever a layout or a call changes. The host refuses a module with another number. */
export const ABI_VERSION = 29;

// ── Returns of calls that set something ──────────────────────────────────────────────────────────────────────────────
export const DONE = 0;
/** An argument is out of range. */
export const REFUSED_RANGE = 1;
/** The table is full. */
export const REFUSED_FULL = 2;
/** It refers to an entry that is not set. */
export const REFUSED_UNKNOWN = 3;
/** Another entry already has the VNI, address, SPI or VLAN. */
export const REFUSED_TAKEN = 4;

// ── Receive descriptor: native -> engine ─────────────────────────────────────────────────────────────────────────────
//
//   0        4        8      10       12       16
//   ┌────────┬────────┬──────┬────────┬────────┐
//   │ offset │ length │ port │ segment│ flags  │   segment: UDP_GRO's datagram size, 0 when there is one datagram
//   └────────┴────────┴──────┴────────┴────────┘
//
// Datagrams of an underlay port: native puts the known parts of the outer headers into the headroom. The sender's address is at offset - 32
// (16 bytes, IPv4 as ::ffff:a.b.c.d), its port at - 16 (u16, host order), the TOS or traffic class at - 14, and the datagram's destination
// address at - 64 (16 bytes, zero if unknown).
// Frames of a TAP: offset is the start of the virtio-net header, VNET_HEADER_LENGTH bytes, followed by the Ethernet frame.
// Frames of a packet port: the same, but the kernel has removed any outer VLAN tag. Flags report a removed tag, and its TCI is at 14.
export const RX_DESCRIPTOR_LENGTH = 16;
export const RX_OFFSET = 0;
export const RX_LENGTH = 4;
export const RX_PORT = 8;
export const RX_SEGMENT = 10;
export const RX_FLAGS = 12;
export const RX_SENDER_ADDRESS = -32;
export const RX_SENDER_PORT = -16;
export const RX_TOS = -14; // u8
export const RX_LOCAL_ADDRESS = -64;
/**
 * When one worker hands over datagrams to another (PORT_HANDOVER), the data starts with the HANDOVER_HEADER_LENGTH bytes of headroom before
 * the datagrams. In addition to the outer headers, they contain the port that received the datagrams and their RX_SEGMENT, which goes into
 * the other worker's descriptor.
 */
export const RX_HANDED_PORT = -12; // u16 each
export const RX_HANDED_SEGMENT = -10;
export const HANDOVER_HEADER_LENGTH = 64;
/** The first byte of datagrams that carry pieces of a whole frame. VXLAN has its flags there (wasm/wire/piece.ts). */
export const PIECE_FLAG = 0x40;
/** The second port is this far above the VXLAN port. The next port would clash with VXLAN-GPE, or with a second daemon. */
export const SECOND_PORT_DISTANCE = 10000;
/** The fourth byte of a question to the second port, and what this host's rule makes of it (src/nat/second-port.ts). */
export const PIECE_ASKS_SECOND = 3;
export const PIECE_ASKED_SECOND = 4;
/** The frame was longer than a slot and is incomplete. The engine drops it. */
export const RX_FLAG_TRUNCATED = 1;
/** The host injected the frame for a trace. It counts as received by `port`, and is TRACED. */
export const RX_FLAG_INJECTED = 2;
/** The frame had a VLAN tag, which the kernel removed. RX_VLAN_TCI has its PCP, DEI and VID. */
export const RX_FLAG_VLAN = 4;
/** The same for an S-tag (802.1ad). */
export const RX_FLAG_VLAN_SERVICE = 8;
export const RX_VLAN_TCI = 14;

// ── Transmit descriptor: engine -> native ────────────────────────────────────────────────────────────────────────────
//
//   0      2       4       8       12        16            20        24        28     30    32
//   ┌──────┬───────┬───────┬───────┬─────────┬─────────────┬─────────┬─────────┬──────┬─────┐
//   │ port │ socket│ iovec │ iovecs│ segment │ destination │ port,tos│ length  │ pkts │errno│
//   └──────┴───────┴───────┴───────┴─────────┴─────────────┴─────────┴─────────┴──────┴─────┘
//
// port: sends the descriptor. A TAP gets the iovecs in one writev, underlay and packet ports as one message. socket: one of the underlay
// port's transmit sockets; for a packet port, the uplink that counts the frame. iovec: index in IOVECS of the first of `iovecs` entries.
// segment: UDP_SEGMENT size, 0 for a single datagram. destination: pointer to the peer's 16-byte address (IPv4 mapped), 0 for a TAP. tos:
// the outer header's TOS or traffic class. pkts: number of packets of the graph. errno: 0 if it was sent, else native writes the error.
// For a sandbox's port, tos and the byte after it are the milliseconds that its frames wait in native, and socket is their sender's port.
// Native skips a descriptor without iovecs.
export const TX_DESCRIPTOR_LENGTH = 32;
export const TX_PORT = 0;
export const TX_SOCKET = 2;
export const TX_IOVEC = 4;
export const TX_IOVECS = 8;
export const TX_SEGMENT = 12;
export const TX_DESTINATION = 16;
export const TX_DESTINATION_PORT = 20;
export const TX_TOS = 22; // u8
export const TX_DELAY_MS = 22; // u16, of ports without an outer header
export const TX_LENGTH = 24;
export const TX_PACKETS = 28;
export const TX_ERRNO = 30;
// Values of TX_ERRNO for ESP in TCP streams, above all of Linux's.
export const TX_ERRNO_STREAM_FULL = 4096;
export const TX_ERRNO_STREAM_CLOSED = 4097;

export const IOVEC_LENGTH = 8;
export const IOVEC_OFFSET = 0;
export const IOVEC_BYTES = 4;

// ── virtio-net header on every TAP frame (linux/virtio_net.h; 10 bytes, little-endian) ───────────────────────────────
export const VNET_HEADER_LENGTH = 10;
export const VNET_FLAGS = 0;
export const VNET_GSO_TYPE = 1;
export const VNET_HEADER_BYTES = 2; // hdr_len
export const VNET_GSO_SIZE = 4;
export const VNET_CHECKSUM_START = 6;
export const VNET_CHECKSUM_OFFSET = 8;
export const VNET_FLAG_NEEDS_CHECKSUM = 1;
export const VNET_FLAG_DATA_VALID = 2;
export const VNET_GSO_NONE = 0;
export const VNET_GSO_TCPV4 = 1;
export const VNET_GSO_UDP = 3; // UFO, which is never enabled and so never valid
export const VNET_GSO_TCPV6 = 4;
export const VNET_GSO_UDP_L4 = 5; // USO, IPv4 or IPv6
export const VNET_GSO_ECN = 0x80;

// ── Ports ────────────────────────────────────────────────────────────────────────────────────────────────────────────
export const PORT_NONE = 0;
export const PORT_TAP = 1;
export const PORT_UNDERLAY = 2;
export const PORT_MEMORY = 3; // for tests; its frames are those of a TAP

export const PORT_ESP = 5; // ESP datagrams of the underlay, in UDP or as IP protocol 50; in no domain, like PORT_UNDERLAY
/** An AF_PACKET socket on a host interface, the parent of macvlan networks. It is in no bridge domain, but its uplinks are. */
export const PORT_PACKET = 4;
/** One VLAN of a packet port, or its untagged frames, as a port of a bridge domain. A domain has at most one uplink. */
export const PORT_UPLINK = 6;
/** ICMP "too big" messages from a raw socket of the underlay (node path-mtu). In no domain. */
export const PORT_PATH_MTU = 7;
/**
 * A virtual machine that only accepts finished Ethernet frames up to its MTU, without offloads. The frames it sends look like those of a
 * TAP.
 */
export const PORT_MACHINE = 8;
/** The interface that serves one virtual machine with addresses and names. Only that machine reaches it, so it is in no domain's list. */
export const PORT_SERVICE = 9;
/** A socket over which the other workers hand datagrams to the first worker (state/handover). In no domain. */
export const PORT_HANDOVER = 10;

/**
 * Isolated ports only reach ports that aren't isolated, unless a link allows more. Sandboxes then reach the gateway, but not each other.
 */
export const PORT_FLAG_ISOLATED = 1;
/** Frames that this port receives or sends are captured. For an underlay port, its datagrams are. */
export const PORT_FLAG_CAPTURE = 2;
/** All MACs of the port are pinned. The engine doesn't learn MACs there, or flood unknown unicast to it. */
export const PORT_FLAG_NO_FLOOD = 4;
/** The port doesn't accept UDP super-frames, like TAPs before Linux 6.2, so datagrams for it aren't merged. */
export const PORT_FLAG_NO_UDP_GSO = 8;
/** For underlay ports: datagrams include their IPv4 header, as delivered by a raw IPv4 socket. */
export const PORT_FLAG_IPV4_HEADER = 16;
/**
 * For TAPs, which share the number: the host itself is behind the port. It only accepts frames from other hosts whose addresses belong
 * there.
 */
export const PORT_FLAG_HOST = 16;
/** A macvlan station in vepa mode. All its frames go to the uplink, and frames between stations return from there. */
export const PORT_FLAG_VEPA = 32;
/** A macvlan station in private mode: like vepa, but no frames pass between it and other stations. */
export const PORT_FLAG_PRIVATE = 64;
/** An uplink whose domain receives all frames, whatever their destination. Its stations may send any VLAN tag. */
export const PORT_FLAG_PASSTHRU = 128;

// ── Bridge domains ───────────────────────────────────────────────────────────────────────────────────────────────────
export const DOMAIN_FLAG_LEARNING = 1;
export const DOMAIN_FLAG_PROXY_NEIGHBORS = 2; // answer ARP and neighbour discovery from the neighbour table
export const DOMAIN_FLAG_HAS_VNI = 4;
export const DOMAIN_FLAG_CAPTURE = 8;
export const DOMAIN_FLAG_CLAMP_MSS = 16;
/** The domain's frames only cross the underlay in ESP, in both directions. */
export const DOMAIN_FLAG_ENCRYPTED = 32;
/** Only the first worker has what the domain's packets need: keys, or flows to VIPs. Other workers hand their datagrams over to it. */
export const DOMAIN_FLAG_FIRST_WORKER = 64;
/** Sandboxes may not send to the host with another sandbox's address, because the host forwards packets to other sandboxes. */
export const DOMAIN_FLAG_OWN_SOURCES = 128;
/** No multicast snooping: groups, IGMP and MLD go to all, like broadcast. */
export const DOMAIN_FLAG_FLOOD_GROUPS = 256;
/** Sandboxes may not send to the host with another sandbox's address, because the daemon listens there and goes by the source. */
export const DOMAIN_FLAG_HOST_LISTENS = 512;

export const VNI_NONE = 0xffffffff;

// ── Trace ring entry: 32 B ───────────────────────────────────────────────────────────────────────────────────────────
//   0        4      6       8        12      16      20       24      32
//   ┌────────┬──────┬───────┬────────┬───────┬───────┬────────┬───────┐
//   │ packet │ node │ event │ domain │ a     │ b     │ length │ c:u64 │
//   └────────┴──────┴───────┴────────┴───────┴───────┴────────┴───────┘
export const TRACE_ENTRY_LENGTH = 32;
export const TRACE_PACKET = 0;
export const TRACE_NODE = 4;
export const TRACE_EVENT = 6;
export const TRACE_DOMAIN = 8;
export const TRACE_A = 12;
export const TRACE_B = 16;
export const TRACE_LENGTH = 20;
export const TRACE_C = 24;

export const EVENT_ENTER = 0; // a: port, b: flags; c: unused
export const EVENT_NEXT = 1; // a: next node
export const EVENT_DROP = 2; // a: drop reason
export const EVENT_TO_PORT = 3; // a: port
export const EVENT_TO_VTEP = 4; // a: VTEP, b: VNI
export const EVENT_FDB_HIT = 5; // a: port, b: VTEP; c: MAC
export const EVENT_FDB_MISS = 6; // c: MAC
export const EVENT_LEARNED = 7; // a: port, b: VTEP; c: MAC
export const EVENT_CLONED = 8; // a: port, b: VTEP
export const EVENT_SEGMENTED = 9; // a: segments, b: bytes of payload in each
export const EVENT_COALESCED = 10; // a: segments so far
export const EVENT_ANSWERED = 11; // neighbour proxy answered; c: MAC
export const EVENT_CLAMPED = 12; // a: MSS before, b: MSS after
export const EVENT_TOO_BIG = 13; // a: MTU in the error
export const EVENT_FROM_VTEP = 14; // a: VTEP, b: VNI
export const EVENT_SENT = 15; // a: port, b: datagrams
export const EVENT_SEALED = 16; // a: security association, b: datagrams; c: sequence number of the last
export const EVENT_OPENED = 17; // a: security association, b: VTEP; c: sequence number
export const EVENT_PATH_MTU = 18; // a: VTEP, b: bytes that its path carries
export const EVENT_BALANCED = 19; // a: backend, b: BALANCED_*; c: where it crosses to, 0: nowhere
export const EVENT_FROM_BACKEND = 20; // a: backend; c: MAC of the gateway to which the answer goes, 0: to the client itself
// The number of the bridge domain that it crosses to, or the MAC of another host's gateway.
/**
 * Why a packet goes to a backend: its flow is there, the flow is new and its hash chose it, or the flow's previous member was silent or
 * refused it.
 */
export const BALANCED_BY_FLOW = 0;
export const BALANCED_BY_HASH = 1;
export const BALANCED_AFTER_SILENCE = 2;
export const BALANCED_AFTER_REFUSAL = 3;
export const EVENT_FROM_HOST = 21; // a: backend that represents the host whose member answers
export const EVENT_RELAYED = 22; // a: VTEP from which it came, b: VTEP to which it goes

// ── Capture ring record ──────────────────────────────────────────────────────────────────────────────────────────────
//   0        4        8      10          12       16        24         28     32
//   ┌────────┬────────┬──────┬───────────┬────────┬─────────┬──────────┬──────┬───── bytes, padded to 8
//   │ record │ length │ port │ direction │ domain │ time ns │ original │ kind │
//   └────────┴────────┴──────┴───────────┴────────┴─────────┴──────────┴──────┴─────
// record: bytes of the whole record, padding and headers included. length: bytes after the headers. original: their number before they
// were truncated to the snap length. domain: CAPTURE_DOMAIN_NONE for datagrams, which belong to none.
//
// The bytes of a CAPTURE_FRAME are an Ethernet frame, those of a CAPTURE_DATAGRAM the payload of an underlay datagram. Only the kernel
// sees its outer headers. Their known parts come first:
//   32               48              64           66       68    70   72
//   ┌────────────────┬───────────────┬────────────┬────────┬─────┬────┬───── bytes
//   │ remote address │ local address │ remotePort │ socket │ sum │    │
//   └────────────────┴───────────────┴────────────┴────────┴─────┴────┴─────
// Addresses have 16 bytes, IPv4 as ::ffff:a.b.c.d. The local one is zero if only the host knows it. remotePort: host order. socket: of sent
// datagrams, as in the transmit descriptor. sum: of the whole datagram, folded, in memory order.
export const CAPTURE_HEADER_LENGTH = 32;
export const CAPTURE_RECORD = 0;
export const CAPTURE_LENGTH = 4;
export const CAPTURE_PORT = 8;
export const CAPTURE_DIRECTION = 10;
export const CAPTURE_DOMAIN = 12;
export const CAPTURE_TIME_NS = 16;
export const CAPTURE_ORIGINAL = 24;
export const CAPTURE_KIND = 28;
export const CAPTURE_REMOTE_ADDRESS = 32;
export const CAPTURE_LOCAL_ADDRESS = 48;
export const CAPTURE_REMOTE_PORT = 64;
export const CAPTURE_SOCKET = 66;
export const CAPTURE_SUM = 68;
export const CAPTURE_DATAGRAM_HEADER_LENGTH = 72;
export const CAPTURE_FRAME = 0;
export const CAPTURE_DATAGRAM = 1;
export const CAPTURE_DOMAIN_NONE = 0xffffffff;
export const DIRECTION_RX = 0; // the engine received it
export const DIRECTION_TX = 1;

// ── Entries in PORTS, DOMAINS and VTEPS: the fields that the host reads (tables/*.ts has pictures of all) ─────────────
export const PORT_LENGTH = 128;
export const PORT_KIND = 0; // u8
export const PORT_FLAGS = 1; // u8
export const PORT_DOMAIN = 2; // u16
export const PORT_UDP_PORT = 12; // u16
export const PORT_SOCKETS = 14; // u16
export const PORT_PARENT = 20; // u16: of an uplink, its packet port
export const PORT_VID = 22; // u16: of an uplink, 0 for untagged frames
export const PORT_RX_PACKETS = 24; // u64 each
export const PORT_RX_BYTES = 32;
export const PORT_TX_PACKETS = 40;
export const PORT_TX_BYTES = 48;
export const PORT_SERVES = 72; // u16: of a machine, its service interface + 1, and the reverse; 0: none
export const PORT_MTU = 74; // u16: of a machine
export const PORT_LISTS = 76; // u16
export const PORT_SILENT = 78; // u16: 1 if the firewall refuses its packets, and those to it, without an error
export const PORT_OWNER = 80; // u64
export const PORT_SHARED_MAC = 104; // u64: of an uplink, the MAC that its stations have outside; 0: their own
export const PORT_AUDITED = 112; // u16: like PORT_LISTS, for lists that refuse nothing
export const PORT_DROPS = 56; // of frames that it received, or that the kernel refused to send by it

export const DOMAIN_LENGTH = 64;
export const DOMAIN_FLAGS = 0; // u32 each
export const DOMAIN_MTU = 4;
export const DOMAIN_VNI = 8;
export const DOMAIN_FDB_LIMIT = 12;
export const DOMAIN_FDB_AGE_S = 16;
export const DOMAIN_USED = 36;
export const DOMAIN_GENERATION = 60;

export const VTEP_LENGTH = 64;
export const VTEP_ADDRESS = 0; // 16 B
export const VTEP_UDP_PORT = 16; // u16
export const VTEP_PORT = 18; // u16
export const VTEP_USED = 20; // u32
export const VTEP_PATH_MTU = 28; // u32: the longest IP packet with ESP that the path carries, 0: as much as the network needs
export const VTEP_LINK_MTU = 60; // u16: that of the host's own link, 0: not known to be narrow
export const VTEP_PLAIN_LINK_MTU = 62; // u16: the same for plaintext, whose probes may have found less

/** The MAC of all VIPs: locally administered, and containing "WEFT". No frame to it leaves the host. */
export const VIP_MAC_HIGH = 0x0a57;
export const VIP_MAC_LOW = 0x45465400;
/**
 * The MACs of gateways: the ports through which the kernels of a cluster's hosts reach VIPs that exist on all hosts. The low 16 bits are
 * the host's number.
 */
export const GATEWAY_MAC_HIGH = 0x0a57;
export const GATEWAY_MAC_LOW = 0x47570000;
/** The MAC of all service interfaces of virtual machines, and their IPv4 address as stored in memory: 169.254.53.53. */
export const SERVICE_MAC_HIGH = 0x0a57;
export const SERVICE_MAC_LOW = 0x53564300;
export const SERVICE_IPV4 = 0x3535fea9;
export const VIP_LENGTH = 64;
export const VIP_ADDRESS = 0; // 16 B
export const VIP_DOMAIN = 16; // u16
export const VIP_FLAGS = 18; // u16
export const VIP_USED = 24; // u32
/** All flows of a client go to one member. */
export const VIP_FLAG_AFFINITY = 1;
/** The flags from this bit on are the seconds for which new connections wait while no member serves. 0: they are refused. */
export const VIP_HOLD_SHIFT = 1;

export const BACKEND_LENGTH = 128;
export const BACKEND_ADDRESS = 0; // 16 B
export const BACKEND_MAC = 16; // u64
export const BACKEND_VIP = 24; // u16
export const BACKEND_WEIGHT = 26; // u16: 0: it gets no new flows
export const BACKEND_PLACE = 36; // u16: the bridge domain in which the member is, BACKEND_IN_VIP_DOMAIN or BACKEND_ON_HOST
export const BACKEND_OPEN = 44; // u32: flows that haven't ended
export const BACKEND_FLOWS = 48; // u64 each: flows that it got since it was added
export const BACKEND_TO_PACKETS = 56;
export const BACKEND_TO_BYTES = 64;
export const BACKEND_FROM_PACKETS = 72;
export const BACKEND_FROM_BYTES = 80;
export const BACKEND_IS_SPARE = 92; // u8
/** In place of a weight: the backend has weight 0, but gets the TCP connections that all backends with a weight have refused. */
export const WEIGHT_OF_SPARE = 0x10000;

/** The member is in the VIP's domain. */
export const BACKEND_IN_VIP_DOMAIN = 0;
/** The backend represents the members of another host, and has the MAC of that host's gateway. */
export const BACKEND_ON_HOST = 0xffff;

// ── Flows to VIPs, as the host saves and restores them: in FLOW_LOG and ARGUMENTS ────────────────────────────────────
//   0        16    32       48            50           52         53      54     56     64
//   ┌────────┬─────┬────────┬─────────────┬────────────┬──────────┬───────┬──────┬──────┐
//   │ client │ VIP │ member │ client port │ VIP's port │ protocol │ ended │ host │      │   addresses have 16 bytes; ports are in
//   └────────┴─────┴────────┴─────────────┴────────────┴──────────┴───────┴──────┴──────┘   network order
//
// host: the host through whose gateway the client's packets come, 0: none.
export const FLOW_RECORD_LENGTH = 64;
export const FLOW_RECORD_CLIENT = 0;
export const FLOW_RECORD_VIP = 16;
export const FLOW_RECORD_MEMBER = 32;
export const FLOW_RECORD_PORTS = 48;
export const FLOW_RECORD_PROTOCOL = 52;
export const FLOW_RECORD_ENDED = 53;
export const FLOW_RECORD_HOST = 54; // u16

// ── Dump entries in ARGUMENTS ────────────────────────────────────────────────────────────────────────────────────────
//   FDB, 16 B:      key:u64 = domain << 48 | MAC   vtep:u16   flags:u16   port:u16   ageS:u16     vtep != 0: remote
//   neighbour, 32 B: address:16 B   key:u64 = domain << 48 | MAC   (8 unused)
//   member, 4 B:    vtep:u16   domain:u16
export const FDB_ENTRY_LENGTH = 16;
export const FDB_KEY = 0;
export const FDB_VTEP = 8;
export const FDB_FLAGS = 10;
export const FDB_PORT = 12;
export const FDB_AGE_S = 14;
export const FDB_FLAG_STATIC = 1;
/** Another worker learned the entry. The high byte of the flags is the second, modulo 256, of the last announcement between workers. */
export const FDB_FLAG_HEARD = 2;
/** With FDB_FLAG_STATIC: other stations may send with the MAC too, as VRRP's routers do while they agree on a master. */
export const FDB_FLAG_SHARED = 4;
export const NEIGHBOR_ENTRY_LENGTH = 32;
export const NEIGHBOR_ADDRESS = 0;
export const NEIGHBOR_KEY = 16;
export const MEMBER_ENTRY_LENGTH = 4;
export const MEMBER_VTEP = 0;
export const MEMBER_DOMAIN = 2;

// ── Rules: where sandboxes with limits may send, and who may connect to them (tables/rule) ────────────────────────────
//   0          16     18     19       20         21      22      24     26    32
//   ┌──────────┬──────┬──────┬────────┬──────────┬───────┬───────┬──────┬─────┐
//   │ address  │ port │ list │ length │ protocol │ flags │ first │ last │     │   length: of the prefix, 96 more for IPv4. protocol 0: any
//   └──────────┴──────┴──────┴────────┴──────────┴───────┴───────┴──────┴─────┘
export const RULE_ENTRY_LENGTH = 32;
export const RULE_ADDRESS = 0;
export const RULE_PORT = 16; // u16
export const RULE_LIST = 18; // u8 each
export const RULE_LENGTH = 19;
export const RULE_PROTOCOL = 20;
export const RULE_FLAGS = 21;
export const RULE_FIRST = 22; // u16 each: destination ports
export const RULE_LAST = 24;
/** The first list of clients that may connect to the sandbox. Its rules have the client's address, and ports of the sandbox. */
export const RULE_LIST_CALLERS = 8;
export const RULE_LISTS = 16;
/** Beside the bits of a port's lists: sets PORT_SILENT. */
export const LIMIT_SILENT = 0x1000000;
/** Beside them too: the first list of that direction isn't among the port's lists, but in PORT_AUDITED. */
export const LIMIT_AUDITS_SENDER = 0x2000000;
export const LIMIT_AUDITS_CALLERS = 0x4000000;
/** A further list, which allows nothing: addresses of members. The sandbox's open TCP connections to them, also through VIPs, are reset. */
export const RULE_LIST_UNREACHABLE = 16;
/** The rule excludes the addresses in the rules of RULE_PORT_INSIDE. */
export const RULE_FLAG_OUTSIDE = 1;
/** Used in place of a port for rules that list which addresses aren't on the internet. */
export const RULE_PORT_INSIDE = 0xffff;
/** The first of GROUP_MAX numbers used in place of a port: their rules have the addresses of a group, which rules of many ports name. */
export const RULE_PORT_GROUPS = 0x8000;
/** Used in place of a prefix length: the rule applies to a group of addresses. The group's number, as above, replaces the address. */
export const RULE_LENGTH_GROUP = 129;
/** The same for a link, in list RULE_LIST_CALLERS: the number is that of the client's port. */
export const RULE_LENGTH_PORT = 130;

// ── Faults requested by tests, and the sandboxes that they hit (tables/fault) ────────────────────────────────────────
//   0      4       8         12     16      20     24  32
//   ┌──────┬───────┬─────────┬──────┬───────┬──────┬───┐   kind: FAULT_FLAG_*, and the protocol << 8, 0: any. range: the first of the
//   │ kind │ range │ ends at │ loss │ delay │ seed │   │   server's ports << 16, and the last one. ends at: the host's milliseconds, as
//   └──────┴───────┴─────────┴──────┴───────┴──────┴───┘   for `tick`. loss: of 2^32 packets. delay: milliseconds
export const FAULT_LENGTH = 32;
export const FAULT_KIND = 0; // u32 each; 0: no fault has this number
export const FAULT_RANGE = 4;
export const FAULT_ENDS_AT_MS = 8;
export const FAULT_LOSS = 12;
export const FAULT_DELAY_MS = 16;
export const FAULT_SEED = 20;
export const FAULT_FLAG_SET = 1;
/** It hits both directions. */
export const FAULT_FLAG_BOTH = 2;
/** Nothing arrives. */
export const FAULT_FLAG_CUT = 4;
/** Senders are notified that nothing arrives, with an ICMP error or a reset. */
export const FAULT_FLAG_REJECT = 8;
/** TCP resets pass, so both ends learn that a connection was reset. */
export const FAULT_FLAG_RESET = 16;
/** For each port: the faults, as bits, that hit what its sandbox sends and what it receives, and a number for the sandbox's name. */
export const FAULT_SIDES_LENGTH = 24;
export const FAULT_SENDS = 0; // u64 each
export const FAULT_RECEIVES = 8;
export const FAULT_NAME = 16; // u32
export const FAULT_SIDE_SENDS = 1;
export const FAULT_SIDE_RECEIVES = 2;
/** The same for sandboxes on other hosts, by address: 16 bytes, of which a MAC uses the first six. The first fields are as above. */
export const FAULT_REMOTE_LENGTH = 40;
export const FAULT_REMOTE_KEY = 20; // u32: the bridge domain and FAULT_REMOTE_*, of which each entry has one
export const FAULT_REMOTE_ADDRESS = 24;
export const FAULT_REMOTE_BY_MAC = 0x10000;
export const FAULT_REMOTE_BY_IP = 0x20000;
/** For receivers outside, behind the host. Receivers on other hosts are judged there. */
export const FAULT_REMOTE_OUTSIDE = 0x40000;

// ── Connections of sandboxes with limits, as the host saves and restores them ────────────────────────────────────────
//   0       16       32      40      44         45      46  48      56  64
//   ┌───────┬────────┬───────┬───────┬──────────┬───────┬───┬───────┬───┐   owner: as in the port's entry
//   │ local │ remote │ owner │ ports │ protocol │ begun │   │ asked │   │   ports: the local one first, as sent
//   └───────┴────────┴───────┴───────┴──────────┴───────┴───┴───────┴───┘   begun: by the sandbox 0, by a client 1, to itself 2
export const CONNECTION_RECORD_LENGTH = 64;
export const CONNECTION_LOCAL = 0;
export const CONNECTION_REMOTE = 16;
export const CONNECTION_OWNER = 32;
export const CONNECTION_PORTS = 40;
export const CONNECTION_PROTOCOL = 44;
export const CONNECTION_BEGUN = 45;
export const CONNECTION_ASKED = 48; // u64: the MAC to which the sandbox sends, or 0

// ── Clients that wait for a sleeping service, in CALLS ───────────────────────────────────────────────────────────────
export const CALL_LENGTH = 48;
export const CALL_VIP = 0; // 16 B
export const CALL_CLIENT = 16; // 16 B
export const CALL_DOMAIN = 32; // u16
export const CALL_PORT = 34; // u16: the VIP's, big-endian
export const CALL_PROTOCOL = 36; // u8

// ── a place for a waiting packet that has changed, in ARGUMENTS (state/held) ──
export const WAITING_SLOT = 0; // u16
export const WAITING_PORT = 2; // u16: where the datagram was received
export const WAITING_HOLD = 4; // u16: the seconds for which it may wait
export const WAITING_FRAME_LENGTH = 6; // u16: with the virtio-net header. 0: no datagram waits there any more
export const WAITING_FRAME = 8;

// ── Refused destinations of such sandboxes, and refused clients, in REFUSALS ─────────────────────────────────────────
export const REFUSAL_LENGTH = 32;
export const REFUSAL_ADDRESS = 0; // 16 B: the destination, or the caller
export const REFUSAL_PORT = 16; // u16: the sandbox
export const REFUSAL_DESTINATION_PORT = 18; // u16, 0: none
export const REFUSAL_PROTOCOL = 20; // u8
export const REFUSAL_IS_CALLER = 21; // u8
export const REFUSAL_IS_AUDIT = 22; // u8: the packet has passed

// ── Connections on watched networks, as the host reads them in ARGUMENTS ─────────────────────────────────────────────
//   0       16       32      36       38         39      40            56              72       80    96
//   ┌───────┬────────┬───────┬────────┬──────────┬───────┬─────────────┬───────────────┬────────┬─────┐   addresses have 16 bytes
//   │ first │ second │ ports │ domain │ protocol │ state │ bytes of    │ packets of    │ began  │ VIP │   ports: the first one's first, in
//   │       │        │       │        │          │       │ first,second│ first, second │ ms:f64 │     │   network order; of ICMP, its
//   └───────┴────────┴───────┴────────┴──────────┴───────┴─────────────┴───────────────┴────────┴─────┘   identifier
// began: as POLLED_MS. VIP: the address of the service to which the client connected, otherwise zero.
export const WATCHED_LENGTH_EACH = 96;
export const WATCHED_FIRST = 0;
export const WATCHED_SECOND = 16;
export const WATCHED_PORTS = 32;
export const WATCHED_DOMAIN = 36; // u16
export const WATCHED_PROTOCOL = 38; // u8
export const WATCHED_STATE = 39; // u8
export const WATCHED_FIRST_BYTES = 40; // u64 each
export const WATCHED_SECOND_BYTES = 48;
export const WATCHED_FIRST_PACKETS = 56;
export const WATCHED_SECOND_PACKETS = 64;
export const WATCHED_BEGAN = 72; // f64
export const WATCHED_VIP = 80; // 16 B
/** The second end opened it; otherwise the first. */
export const WATCHED_BY_SECOND = 1;
/** The engine saw how the TCP connection was opened. Otherwise, the end that sent first counts as the one that opened it. */
export const WATCHED_SEEN_BEGIN = 2;
export const WATCHED_FIRST_FINISHED = 4;
export const WATCHED_SECOND_FINISHED = 8;
export const WATCHED_RESET = 16;

// ── Drops on watched networks, in DROP_LOG ───────────────────────────────────────────────────────────────────────────
//   0        16         32        40     42       44     46         47       48     64
//   ┌────────┬──────────┬─────────┬──────┬────────┬──────┬──────────┬────────┬──────┐   port: the receiver's, or the sender's of answers
//   │ source │ receiver │ packets │ port │ domain │ from │ protocol │ reason │ kind │   from: the engine's port that received them
//   └────────┴──────────┴─────────┴──────┴────────┴──────┴──────────┴────────┴──────┘
export const DROP_RECORD_LENGTH = 64;
export const DROP_RECORD_SOURCE = 0;
export const DROP_RECORD_RECEIVER = 16;
export const DROP_RECORD_PACKETS = 32; // u64
export const DROP_RECORD_PORT = 40; // u16 each, host order
export const DROP_RECORD_DOMAIN = 42;
export const DROP_RECORD_FROM = 44;
export const DROP_RECORD_PROTOCOL = 46; // u8 each
export const DROP_RECORD_REASON = 47;
export const DROP_RECORD_IS_ANSWER = 48;

// ── Flows that the kernel may forward from then on, in FAST_LOG: engine -> native -> native/bpf/forward.c ────────────
//   0      2         4        6     8            12         16      20     32       48            64       80    84         88
//   ┌──────┬─────────┬────────┬─────┬────────────┬──────────┬───────┬──────┬────────┬─────────────┬────────┬─────┬──────────┐
//   │ port │ to port │ domain │ MTU │ generation │ protocol │ ports │ MACs │ source │ destination │ remote │ VNI │ UDP port │
//   └──────┴─────────┴────────┴─────┴────────────┴──────────┴───────┴──────┴────────┴─────────────┴────────┴─────┴──────────┘
//   88       92       96            112        124            128                132      144
//   ┌────────┬────────┬─────────────┬──────────┬──────────────┬──────────────────┬────────┐
//   │ change │ member │ new address │ new MACs │ VIP's domain │ VIP's generation │ cookie │
//   └────────┴────────┴─────────────┴──────────┴──────────────┴──────────────────┴────────┘
// Headers are those of the packet as it came. change: what the engine has replaced in it. A flow of the routing mesh is in two domains:
// its member's and the VIP's. For other flows, both are the same.
// An IPv4 address has its 4 bytes as in the packet, and 12 zeros.
// The region begins with the number of records (u32), padded to FAST_HEADER_LENGTH. The engine appends, and native sets the number to 0
// after it has read them.
export const FAST_HEADER_LENGTH = 16;
export const FAST_LENGTH = 144;
export const FAST_PORT = 0; // u16 each: the port that received the packet
export const FAST_TO_PORT = 2;
export const FAST_DOMAIN = 4;
export const FAST_MTU = 6; // the longest IP packet that may pass, 0: any
export const FAST_GENERATION = 8; // u32 each: the domain's
export const FAST_PROTOCOL = 12; // for pings, the next two bytes are ICMP's type and code
export const FAST_TRANSPORT_PORTS = 16; // as in the packet; for pings, the identifier twice
export const FAST_MACS = 20; // the frame's first 12 bytes
export const FAST_SOURCE = 32; // 16 B each
export const FAST_DESTINATION = 48;
export const FAST_REMOTE = 64; // 16 B: the other host's VTEP; 0: both sandboxes are here
export const FAST_VNI = 80; // u32
export const FAST_UDP_PORT = 84; // u16: where the receiving host listens
export const FAST_IS_IPV6 = 86; // u16: 1 or 0
export const FAST_CHANGE = 88; // u32 each
export const FAST_BACKEND = 92; // of the VIP's members, 0: none
export const FAST_NEW_ADDRESS = 96; // 16 B
export const FAST_NEW_MACS = 112; // 12 B
export const FAST_VIP_DOMAIN = 124; // u16
export const FAST_MAY_END = 126; // u16: 1 if the engine needn't see FIN and RST
/** In FAST_PROTOCOL: the record is for all TCP between its two addresses, and its ports are 0. */
export const FAST_ANY_PORTS = 0x1000000;
export const FAST_VIP_GENERATION = 128; // u32 each
export const FAST_COOKIE = 132; // 1 to FAST_COOKIE_MAX: the flow goes to the other host's second port (tables/second-port)
export const FAST_COOKIE_MAX = 0xffffff;
/** Replaces the cookie if the other host doesn't answer on that port. */
export const FAST_UNANSWERED = 0x1000000;
/** Values of FAST_CHANGE. The packet leaves as it came. */
export const FAST_AS_IT_IS = 0;
/** It gets another destination address, and the new MACs. */
export const FAST_TO_MEMBER = 1;
/** It gets another source address, and the new MACs. */
export const FAST_FROM_MEMBER = 2;
/** The kernel has to forget the flow before the batch is sent. The record only has the port, the VNI and the headers. */
export const FAST_TAKEN_BACK = 3;

// ── Security associations: entries of SAD that the host reads (picture: esp/sa.ts) ──────────────────────────────────
export const SA_LENGTH = 128;
export const SA_SPI = 0; // u32
export const SA_FLAGS = 4; // u32
export const SA_VTEP = 8; // u16
export const SA_PORT = 10; // u16
export const SA_UDP_PORT = 12; // u16
export const SA_ICV_BYTES = 16; // u8
export const SA_USED = 20; // u32
export const SA_SEQUENCE = 24; // u64 each
export const SA_PACKETS = 32;
export const SA_BYTES = 40;
export const SA_PACKET_LIMIT = 48;
export const SA_BYTE_LIMIT = 56;
export const SA_REPLAYED = 64;
export const SA_LATE = 72;
export const SA_FORGED = 80;
export const SA_MALFORMED = 88;
export const SA_PSEUDO = 96; // u32
export const SA_MTU = 100; // u16
export const SA_LONGEST_IPV6 = 102; // u16
export const SA_REMOTE = 104; // 16 B
export const SA_FIRST = 120; // u64

export const SPD_ENTRY_LENGTH = 8;
export const SPD_SA = 0; // u16

/** For sending. Without this flag the association is for receiving. */
export const SA_FLAG_OUTBOUND = 1;
/** Sequence numbers have 64 bits, but only 32 are sent (RFC 4303 section 2.2.1). */
export const SA_FLAG_ESN = 2;
/** The inner UDP header gets a checksum, for peers that require one over IPv6. */
export const SA_FLAG_CHECKSUM = 4;
/** The host gets an event for the first authentic datagram. */
export const SA_FLAG_NOTIFY = 8;
/** The peer also runs Weft, so VXLAN headers inside ESP carry marks about checksums (esp/marks). */
export const SA_FLAG_MARKS = 16;
/** IVs are sequence numbers XORed with the engine's random mask, so they differ from those of a clone that has the same key. */
export const SA_FLAG_MASKED_IV = 32;

// ── ESP sessions that this host relays: entries of RELAYS (picture: tables/relay.ts) ─────────────────────────────────
export const RELAY_LENGTH = 64;
export const RELAY_SENDER = 0; // 16 B each
export const RELAY_RECEIVER = 16;
export const RELAY_PACKETS = 32; // u64 each
export const RELAY_BYTES = 40;
export const RELAY_SPI = 48; // u32
/** The bits of an SPI that all keys of one session have in common (src/keys/handshake/spis.ts draws an SPI). */
export const RELAY_SPI_MASK = 0x9fffffff;

// ── Events for the control plane, in ESP_EVENTS ──────────────────────────────────────────────────────────────────────
//   0      4       8     bytes used, these eight included; how many events there are; then the events
// The host empties the region by writing 8 and 0. ESP_EVENT_UNKNOWN_SPI is in UNKNOWN_SPIS instead, which has the same form.
//
//   0      4      6        8     12     16           32          48 ─── bytes, padded to 8
//   ┌──────┬──────┬────────┬─────┬──────┬────────────┬───────────┬─────
//   │ kind │ SA   │ port   │ SPI │ bytes│ sender     │ local     │ the datagram of ESP_EVENT_UNKNOWN_SPI, the text of ESP_EVENT_TOLD
//   └──────┴──────┴────────┴─────┴──────┴────────────┴───────────┴─────
// port: the sender's UDP port, host order, 0 for protocol 50. In events about a path MTU it is the MTU.
export const ESP_EVENT_HEADER_LENGTH = 48;
export const ESP_EVENT_KIND = 0; // u32
export const ESP_EVENT_SA = 4; // u16
export const ESP_EVENT_PORT = 6; // u16
export const ESP_EVENT_SPI = 8; // u32
export const ESP_EVENT_BYTES = 12; // u32
export const ESP_EVENT_SENDER = 16; // 16 B
export const ESP_EVENT_LOCAL = 32; // 16 B
/** A datagram with an unknown SPI. Its sender may still use the keys from before this host's start. */
export const ESP_EVENT_UNKNOWN_SPI = 1;
/** The first authentic datagram of an inbound association with SA_FLAG_NOTIFY. */
export const ESP_EVENT_FIRST_USE = 2;
/** An outbound association has used seven eighths of its limit, and needs a successor. */
export const ESP_EVENT_NEARLY_EXHAUSTED = 3;
/** The newest datagram of an inbound association, in UDP, came from a new address. The first datagram counts too. */
export const ESP_EVENT_MOVED = 4;
/** A router, `sender`, reported a lower MTU for ESP on the path of an outbound association. */
export const ESP_EVENT_PATH_MTU = 5;
/** The same for plaintext VXLAN. The field for the association has the VTEP's index. */
export const ESP_EVENT_PLAIN_PATH_MTU = 6;
/** An authentic dummy packet of an inbound association contained a note: a text for the control plane. */
export const ESP_EVENT_TOLD = 7;
/** An unproven error says that the path to a VTEP is narrow. The engine needs the flows of the fast path back to prove it. */
export const ESP_EVENT_PATH_SUSPECTED = 8;

// HANDSHAKES: a u32 with the number of records, four unused bytes, and a record for each message of a handshake in the batch.
export const HANDSHAKE_RECORD_LENGTH = 8;
export const HANDSHAKE_BUFFER = 0; // u32: the receive buffer, which follows the sender's address
export const HANDSHAKE_OFFSET = 4; // u32: the message

/** What espProbe sends. */
export const PROBE_DUMMY = 0; // an ESP datagram without content (RFC 4303 section 2.6): shows that the sender is alive and has the key
export const PROBE_KEEPALIVE = 1; // one byte 0xff without authentication (RFC 3948 section 2.3), which keeps a NAT's mapping

// ── a record of GROUP_LOG (state/group). The frame follows it, padded to four bytes ──
export const HEARD_LENGTH = 12;
export const HEARD_DOMAIN = 0; // u16
export const HEARD_STATION = 2; // u16: the port, or STATION_VTEP and the VTEP
export const HEARD_KIND = 4; // u8: HEARD_*
export const HEARD_IPV6 = 5; // u8: 0 or 1
export const HEARD_FRAME_LENGTH = 8; // u32
/** IGMP or MLD, with its frame. */
export const HEARD_MESSAGE = 0;
/** The first packet to a group, in a domain that the host hasn't been told of. */
export const HEARD_DATA = 1;
/** The station needs all groups: it is a router, or its reports had no room. */
export const HEARD_ROUTER = 2;
/** The domain has a new VTEP. */
export const HEARD_NEWCOMER = 3;
/** The firewall has dropped a report of the port, so other hosts don't know what it wants. */
export const HEARD_SILENT = 4;

// ── a key of GROUPS has two words: the group's last four bytes, big-endian, and the place that wants it ──
/** Without a number, it stands for all VTEPs. */
export const STATION_VTEP = 0x1000;
export const PLACE_DOMAIN_SHIFT = 13;
export const PLACE_IPV6 = 0x2000000;
/** The station wants all groups, or one. The first word is 0 for all. */
export const PLACE_ALL = 0x4000000;
export const PLACE_ONE = 0x8000000;
