// Limits of tables and rings. If users can reach a limit, an error or a drop reason names it.

export const PORT_MAX = 4096;
export const DOMAIN_MAX = 4096;
export const VTEP_MAX = 4096;
/** Pairs of bridge domain and VTEP, in all flood lists together. */
export const MEMBER_MAX = 65536;
export const NEIGHBOR_SLOTS = 131072;
export const FDB_SLOTS_MAX = 2097152;
export const FDB_SLOTS_DEFAULT = 131072;
/** FDB entries that a bridge domain may learn by default. The limit keeps a flood of MACs in one network from using up the table. */
export const FDB_DOMAIN_LIMIT_DEFAULT = 16384;
export const FDB_AGE_S_DEFAULT = 300;
/** The engine keeps ages modulo 2^16 seconds, and its sweep needs some of them. */
export const FDB_AGE_S_MAX = 65000;
/** Slots of a table that one call reads or clears. Frames wait during the call. */
export const SLOTS_PER_CALL = 32768;

export const RX_BATCH_MAX = 256; // descriptors that a poll may return
export const RX_PER_TAP = 64; // reads from one TAP before the next port's turn
export const RX_PER_UNDERLAY = 16; // recvmmsg messages before the next port's turn; each has up to 64 datagrams with UDP_GRO
/** Smaller batches cost more per byte, because each wakes its receivers. Larger ones keep other ports waiting. */
export const RX_BATCH_BYTES = 524288;
export const HEADROOM = 64; // bytes before each received frame that the engine may overwrite
/** Readable bytes after the last received frame. They keep 16-byte loads near its end in bounds. */
export const TAILROOM = 64;
export const FRAME_LENGTH_MAX = 65550; // the largest super-frame: 65535 bytes of IP and the Ethernet header, rounded up
/** Waiting floods from one sandbox, or from one peer in one network. Further ones are dropped as flood-limit. */
export const FLOODS_PER_SOURCE = 256;
/** After this many copies, a call of `flood` doesn't start another frame: about 0.15 ms. */
export const FLOOD_COPIES = 128;
export const TX_RING_MAX = 4096;
export const IOVEC_MAX = 65536;
/** Flows that the engine hands over to the kernel between two flushes. Others follow with their next packets. */
export const FAST_MAX = 255;
/** The same with those that it takes back: up to seven for each packet of a batch. */
export const FAST_LOG_MAX = 2048;

export const ENTROPY_SOCKETS = 16; // transmit sockets of an underlay port, each with a source port of its own
export const RUN_SEGMENTS_MAX = 64; // UDP_MAX_SEGMENTS of older kernels
export const RUN_LENGTH_MAX = 65000;
export const GRO_SEGMENTS_MAX = 64;
export const GRO_SLOTS = 32;
export const RUN_SLOTS = 64;

/** Pairs of a multicast group and a port or VTEP that wants it. */
export const MEMBERSHIP_MAX = 200000;

export const VIP_MAX = 4096;
/** Packets that may wait for sleeping services: of all clients, and of one. */
export const HELD_MAX = 2048;
export const HELD_PER_CLIENT = 256;
/** Total members of all VIPs. A sandbox is a member of each VIP of its service. */
export const BACKEND_MAX = 8192;
/** Flows to VIPs that the engine remembers. */
export const FLOW_MAX = 262144;
/**
 * How long a silent flow is remembered: TCP, other protocols, and flows that have ended or were never answered. Kernels probe a silent TCP
 * connection after 7200 s, and for up to 328 s more (RFC 5382 section 5 wants 2 h 4 min).
 */
export const FLOW_TCP_S = 8100;
export const FLOW_DATAGRAM_S = 180;
export const FLOW_ENDED_S = 10;
export const FLOW_UNANSWERED_S = 60;
/** A client that repeats its TCP SYN after this time gets another member. Clients repeat it after a second. */
export const FLOW_SILENT_MS = 750;
/** A member gets no new flows for some seconds after this many TCP clients in a row got no answer from it. */
export const MEMBER_SILENT_FLOWS = 3;
export const MEMBER_SILENT_S = 10;

/** Total rules of all sandboxes, with those that are links. */
export const RULE_MAX = 49152;
/** Groups of addresses that rules name. */
export const GROUP_MAX = 16384;
/** Connections of sandboxes with rules that the engine remembers. */
export const CONNECTION_MAX = 65536;
/**
 * How long a silent connection is remembered: TCP, other protocols, and closed TCP connections. If the kernel forwards it
 * (state/fast-path), the engine only sees a packet each minute, and may refuse none for two minutes: the kernel would let others pass.
 */
export const CONNECTION_TCP_S = 8100;
export const CONNECTION_DATAGRAM_S = 240;
export const CONNECTION_ENDED_S = 130;

/** Simultaneous faults, plus one because their numbers start at 1. */
export const FAULT_MAX = 64;
/** Addresses of sandboxes on other hosts that faults hit. */
export const FAULT_REMOTE_MAX = 4096;
/** The maximum total delay of all faults. */
export const FAULT_DELAY_MAX_MS = 60000;

/** Connections that a worker remembers while somebody is watching. */
export const WATCHED_MAX = 262144;
/** A watch ends after this time without a reader. */
export const WATCH_S = 30;
/** After this silence, datagrams between the same ports count as a new connection. */
export const WATCHED_DATAGRAM_S = 30;
/** Dropped pairs of sender and receiver, with the reason, between two reads. */
export const DROP_LOG_MAX = 1024;

export const MTU_MIN = 68;
export const MTU_MIN_IPV6 = 1280;
export const MTU_MAX = 65521;
/** The lowest path MTU accepted for IPv4: what each host must support (RFC 791). */
export const PATH_MTU_MIN_IPV4 = 576;
/** How long a path MTU from an ICMP error is used (RFC 1191 section 6.3, RFC 8201 section 4). */
export const PATH_MTU_AGE_S = 600;
/** How long an ICMP error without proof stops whole frames on a path. */
export const PROOF_WAIT_S = 10;
/** ICMP errors (packet too big) that may be sent to one port per second. */
export const ICMP_ERRORS_PER_SECOND = 100;
/** A refused connection from another host gets no error for this long. TCP repeats its SYN after 1 and 3 seconds. */
export const REMOTE_REFUSAL_MS = 2500;

/** Security associations, both directions; SA 0 is never used. An association's AEAD key slot has the same number. */
export const SA_MAX = 8192;
/** ESP sessions that this host relays, one for each direction between two hosts; number 0 is never used. */
export const RELAY_MAX = 16384;
/** The longest text of a note: a dummy packet that carries a message between two control planes. */
export const NOTE_BYTES_MAX = 200;
/** The longest note with the padding that follows its text. That is more than any jumbo frame. */
export const PADDED_NOTE_BYTES_MAX = 16384;
/** Datagrams with unknown SPIs that are reported between two reads. */
export const UNKNOWN_SPIS_MAX = 128;
/** Bits of a replay window's ring. The window is one word shorter (RFC 6479). */
export const REPLAY_BITS = 8192;
export const REPLAY_WINDOW = 8128;
