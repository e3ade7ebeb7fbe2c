// What the programs do during an outage, while the engine doesn't run. Its first worker writes a heartbeat four times a second, and the
// kernel marks the end of the daemon's process (src/fast_path/presence.rs):
//
//   PRESENT    the engine judges each new flow, and confirms known ones
//   LATE       it has missed a heartbeat. Known flows go on without a confirmation. All else waits for the engine, so nothing is reordered
//   AWAY       it has been silent for AWAY_NS, or the daemon has ended. Connections can end, ARP and neighbour solicitations are answered,
//              and flows that aren't known are bridged by MAC
//   GIVEN_UP   it has been silent for `datapath.outageS`. Known flows end, and frames are only bridged between this host and its own
//              sandboxes. Docker's `ports:` and outbound traffic need no daemon on its own bridges either
//
// Bridging is only for frames that the engine would forward whatever it has learned: TCP, UDP and ICMP between two stations that have no
// rules, from a pinned MAC, and not from another station's address. The control plane keeps the tables of stations and neighbours
// (src/datapath/fast-path/stations.ts). A network's entries only count in the generation for which they are complete, so a daemon that dies
// in the middle of a change leaves that network closed.
#pragma once
#include "shared.h"

#define LATE_NS 280000000
/** A host that is only busy rarely keeps the engine waiting for this long. TCP repeats a SYN after a second. */
#define AWAY_NS 600000000
/** For this long, datagrams don't overtake those that wait for a daemon that still exists. */
#define ORDER_NS 5000000000
/** How long the next daemon may take from opening its VXLAN socket to replacing the programs. */
#define SUCCESSOR_NS 5000000000
/** The addon renews a peer's entry after half a second (src/fast_path/peers.rs). */
#define PEER_RENEWAL_NS 600000000
/** FUTEX_OWNER_DIED in linux/futex.h. */
#define OWNER_DIED 0x40000000
/** The first port that Linux assigns to clients. */
#define CLIENT_PORT_MIN 32768

struct presence {
  __u64 beat_ns;  // the last heartbeat
  __u64 limit_ns;  // how long an outage may last. 0: the engine always counts as present
  __u64 bridged;  // connections that the engine hasn't seen
  __u64 successor_ns;  // since when another process has the VXLAN socket of the daemon that has ended
  __u32 owner;  // a robust futex of the daemon
  __u32 has_stopped;
};

struct station_key {
  __u32 network;
  __u16 mac[3], unused;
};

/** Its flows may be bridged. */
#define OPEN 1
#define ISOLATED 2
/** It forwards the packets of others. */
#define ROUTER 4
/** It is a member of a service. */
#define MEMBER 8
/** Its traffic with this host's stations has no time limit. */
#define LASTING 16

struct station {
  __u32 veth;  // 0: it is on another host
  __u32 remote;  // that host's address
  __u16 port, flags;
};

struct neighbor_key {
  __u32 network, is_ipv6, address[4];
};

struct neighbor {
  __u16 mac[3], unused;
};

struct peer_key {
  __u32 remote, is_incoming;
};

/** One direction of a path to another host, on which the host's firewall has let the engine's datagrams pass. */
struct peer {
  __u64 confirmed_ns;
  __u64 doubted_ns;  // since when the engine should have confirmed it again, or 0
  __u32 remote, local, uplink, ttl, cookie;
  __u16 udp_port, port;
};

#define STATIONS_MAX 16384
#define WAITING_SLOTS 2048

SECTION("maps") struct map presence = {BPF_MAP_TYPE_ARRAY, 4, sizeof(struct presence), 1, BPF_F_MMAPABLE};
/** The networks of veths and VNIs, by `key.veth`. */
SECTION("maps") struct map senders = {BPF_MAP_TYPE_HASH, 4, 4, 8192, BPF_F_NO_PREALLOC};
SECTION("maps")
struct map stations = {BPF_MAP_TYPE_HASH, sizeof(struct station_key), sizeof(struct station), STATIONS_MAX, BPF_F_NO_PREALLOC};
SECTION("maps")
struct map neighbors = {BPF_MAP_TYPE_HASH, sizeof(struct neighbor_key), sizeof(struct neighbor), 2 * STATIONS_MAX, BPF_F_NO_PREALLOC};
SECTION("maps") struct map peers = {BPF_MAP_TYPE_HASH, sizeof(struct peer_key), sizeof(struct peer), 2048, BPF_F_NO_PREALLOC};
/** When each connection was first bridged. A key has the network in place of the veth. */
SECTION("maps") struct map bridged = {BPF_MAP_TYPE_LRU_HASH, sizeof(struct key), 8, 4096, 0};
/** When the engine last got a datagram, by a hash of its flow. */
SECTION("maps") struct map waiting = {BPF_MAP_TYPE_ARRAY, 4, 8, WAITING_SLOTS, 0};

enum engine { PRESENT, LATE, AWAY, GIVEN_UP };

INLINE volatile struct presence *own_presence(void) {
  __u32 first = 0;
  return lookup(&presence, &first);
}

INLINE int has_ended(const volatile struct presence *daemon) {
  return daemon->has_stopped || (daemon->owner & OWNER_DIED);
}

/** `seen_ns` gets the time of the last heartbeat. */
INLINE enum engine engine_at(__u64 now, __u64 *seen_ns) {
  const volatile struct presence *daemon = own_presence();
  if (!daemon || !daemon->limit_ns) return PRESENT;
  __u64 beat = *seen_ns = daemon->beat_ns;
  if (now > beat + daemon->limit_ns) return GIVEN_UP;
  if (now > beat + AWAY_NS || has_ended(daemon)) return AWAY;
  return now > beat + LATE_NS ? LATE : PRESENT;
}

INLINE int has_given_up(void) {
  __u64 seen_ns;
  return engine_at(now_ns(), &seen_ns) == GIVEN_UP;
}

INLINE __u32 hash_of(const struct key *key) {
  __u32 hash = key->ports;
#pragma unroll
  for (int i = 0; i < 4; i++) hash = (hash ^ key->source[i] ^ (key->destination[i] << 16 | key->destination[i] >> 16)) * 0x9e3779b1;
  return hash;
}

/**
 * Reports whether the engine is away, and a frame may pass those that wait for it. Otherwise the engine must get the frame. TCP has
 * retransmitted by then, and puts segments in order by itself.
 */
INLINE int may_overtake(const struct key *key) {
  __u64 now = now_ns(), seen_ns = 0;
  int is_away = engine_at(now, &seen_ns) >= AWAY;
  if (key->protocol == IPPROTO_TCP) return is_away;
  __u32 slot = (hash_of(key) >> 16) % WAITING_SLOTS;
  __u64 *given_ns = lookup(&waiting, &slot);
  const volatile struct presence *daemon = own_presence();
  if (!given_ns || !daemon) return 0;
  if (is_away && (*given_ns + LATE_NS < seen_ns || now > seen_ns + ORDER_NS || has_ended(daemon))) return 1;
  *given_ns = now;
  return 0;
}

/**
 * Reports whether the program on an uplink must leave VXLAN to another process that has taken the port. The next daemon replaces the
 * program, but other software doesn't know of it.
 */
INLINE int has_successor(struct __sk_buff *skb, const struct verdict *verdict) {
  volatile struct presence *daemon = own_presence();
  if (!daemon || !has_ended(daemon)) return 0;
  struct bpf_sock_tuple ends = {.ipv4 = {.saddr = verdict->remote, .daddr = verdict->local, .dport = verdict->udp_port}};
  struct bpf_sock *socket = find_socket(skb, &ends, sizeof(ends.ipv4), BPF_F_CURRENT_NETNS, 0);
  if (!socket) {
    daemon->successor_ns = 0;
    return 0;
  }
  release_socket(socket);
  __u64 now = now_ns(), since_ns = daemon->successor_ns;
  if (!since_ns) daemon->successor_ns = now;
  return since_ns && now > since_ns + SUCCESSOR_NS;
}

/** Notes that a datagram from this host is on its way to the engine. If the host's firewall drops it, no confirmation follows. */
INLINE void doubt_peer(__u32 remote) {
  struct peer_key key = {.remote = remote, .is_incoming = 1};
  struct peer *peer = lookup(&peers, &key);
  __u64 now = now_ns();
  if (peer && !peer->doubted_ns && now > peer->confirmed_ns + PEER_RENEWAL_NS) peer->doubted_ns = now;
}

/** Copies the entry, because the kernel may reuse its memory. Reports whether the host's firewall was open when the engine last ran. */
INLINE int find_peer(__u32 remote, __u32 is_incoming, struct peer *peer) {
  struct peer_key key = {.remote = remote, .is_incoming = is_incoming};
  const struct peer *found = lookup(&peers, &key);
  const volatile struct presence *daemon = own_presence();
  if (!found || !daemon) return 0;
  *peer = *found;
  return peer->remote == remote && (!peer->doubted_ns || peer->doubted_ns + LATE_NS > daemon->beat_ns);
}

INLINE int find_station(__u32 network, const __u16 *mac, struct station *station) {
  struct station_key key = {.network = network, .mac = {mac[0], mac[1], mac[2]}};
  const struct station *found = lookup(&stations, &key);
  if (found) *station = *found;
  return found != 0;
}

INLINE int is_same_mac(const __u16 *one, const __u16 *other) {
  return one[0] == other[0] && one[1] == other[1] && one[2] == other[2];
}

/** Returns the network of a veth or a VNI if its tables are complete. `number` and `generation` get its number and its generation. */
INLINE const volatile struct network *find_network(__u32 sender, __u32 *number, __u32 *generation) {
  const __u32 *found = lookup(&senders, &sender);
  if (!found) return 0;
  __u32 index = *number = *found;
  const volatile struct network *network = lookup(&networks, &index);
  if (!network) return 0;
  *generation = network->generation;
  return network->complete == *generation + 1 ? network : 0;
}

/** Reports whether the flow is TCP, UDP, a ping or an ICMP error. Redirects and neighbour discovery would change the receiver's tables. */
INLINE int is_ordinary(const struct key *key) {
  __u32 protocol = key->protocol & 0xff, type = key->protocol >> 8 & 0xff;
  if (protocol == IPPROTO_ICMP) return !key->is_ipv6 && (type == 0 || type == 3 || type == 8 || type == 11);
  return protocol != IPPROTO_ICMPV6 || (key->is_ipv6 && ((type >= 1 && type <= 3) || type == 128 || type == 129));
}

INLINE int has_ports(const struct key *key) {
  return key->protocol == IPPROTO_TCP || key->protocol == IPPROTO_UDP;
}

/** Reports whether the connection has been bridged in this outage, in either direction. `forth` gets its key. */
INLINE int was_bridged(const struct key *key, __u32 network, struct key *forth) {
  const volatile struct presence *daemon = own_presence();
  *forth = *key;
  forth->veth = network;
  forth->ports = key->ports << 16 | key->ports >> 16;
  forth->protocol &= 0xff;
  __builtin_memcpy(forth->source, key->destination, 16);
  __builtin_memcpy(forth->destination, key->source, 16);
  const __u64 *back_ns = lookup(&bridged, forth);
  forth->ports = key->ports;
  __builtin_memcpy(forth->source, key->source, 16);
  __builtin_memcpy(forth->destination, key->destination, 16);
  const __u64 *forth_ns = lookup(&bridged, forth);
  // A daemon that stops may write a few more heartbeats.
  return daemon && ((back_ns && *back_ns + AWAY_NS > daemon->beat_ns) || (forth_ns && *forth_ns + AWAY_NS > daemon->beat_ns));
}

/** Counts the connection if it is new, so that the map can say what it has missed. */
INLINE void note_bridged(const struct key *key, const struct verdict *verdict) {
  struct key forth;
  volatile struct presence *daemon = own_presence();
  if (!daemon || was_bridged(key, verdict->network, &forth)) return;
  __u64 now = now_ns();
  update(&bridged, &forth, &now, BPF_ANY);
  __sync_fetch_and_add(&daemon->bridged, 1);
}

/**
 * Reports whether a packet of a service's member can't be an answer to a client of the VIP. Such an answer would arrive from the wrong
 * address, and the client would reset the connection.
 */
INLINE int is_direct(const struct key *key, __u32 network, __u32 flags) {
  if (!has_ports(key)) return 1;
  const struct flow *earlier = lookup(&flows, key);
  if (earlier) return !earlier->verdict.change;
  const __u16 *ports = (const __u16 *)&key->ports;
  if ((flags & (SYN | ACK)) == SYN || (NETWORK16(ports[0]) >= CLIENT_PORT_MIN && NETWORK16(ports[1]) < CLIENT_PORT_MIN)) return 1;
  struct key forth;
  return was_bridged(key, network, &forth);
}

/** From 49152 on, as in src/fast_path/tables.rs, and odd, because Azure drops 65330. */
INLINE __u16 source_port_of(const struct key *key) {
  return NETWORK16((__u16)(0xc001 | hash_of(key) >> 18));
}

/**
 * Reports whether the frame that begins at byte `at` may be forwarded without the engine, and only then writes the verdict. The caller
 * checks that the engine is away, the frame's length, and the outer headers of a datagram from another host.
 */
INLINE int bridge(struct __sk_buff *skb, __u32 at, const struct key *key, __u32 flags, struct verdict *verdict) {
  __u32 number, generation;
  const volatile struct network *network = find_network(key->veth, &number, &generation);
  union {
    __u16 macs[2][3];
    __u32 words[3];
  } frame;
  struct station to, from;
  if (!network || !is_ordinary(key) || copy(skb, at, &frame, sizeof(frame))) return 0;
  if (!find_station(number, frame.macs[0], &to) || !find_station(number, frame.macs[1], &from)) return 0;
  int is_incoming = (key->veth & FROM_VNI) != 0;
  if (from.veth != (is_incoming ? 0 : key->veth) || from.veth == to.veth) return 0;
  if (!(from.flags & to.flags & OPEN) || (from.flags & to.flags & ISOLATED)) return 0;
  int is_lasting = ((from.flags | to.flags) & LASTING) && !(from.remote | to.remote);
  if (!is_lasting && has_given_up()) return 0;
  if (!(from.flags & ROUTER)) {
    struct neighbor_key source = {.network = number, .is_ipv6 = key->is_ipv6};
    __builtin_memcpy(source.address, key->source, 16);
    const struct neighbor *owner = lookup(&neighbors, &source);
    if (owner && !is_same_mac(owner->mac, frame.macs[1])) return 0;
  }
  if ((from.flags & MEMBER) && !is_direct(key, number, flags)) return 0;
  struct peer peer = {};
  if (from.remote | to.remote) {
    if (!network->is_plain || !find_peer(from.remote | to.remote, is_incoming, &peer)) return 0;
    // The engine checks for VXLAN in VXLAN.
    if (key->protocol == IPPROTO_UDP && ((const __u16 *)&key->ports)[1] == peer.udp_port) return 0;
  }
  __u32 vni = network->vni, mtu = network->mtu;
  // Entries are only removed in a new generation. After that, the memory of those that were read here may be another station's.
  if (network->generation != generation) return 0;
  __builtin_memset(verdict, 0, sizeof(*verdict));
  __builtin_memcpy(verdict->macs, frame.words, sizeof(frame));
  verdict->veth = to.veth;
  verdict->network = number;
  verdict->mtu = mtu;
  verdict->from = is_incoming ? peer.port : from.port;
  verdict->to = to.remote ? peer.port : to.port;
  verdict->source_port = source_port_of(key);
  verdict->udp_port = peer.udp_port;
  verdict->remote = peer.remote;
  verdict->local = peer.local;
  verdict->vni = vni;
  verdict->uplink = peer.uplink;
  verdict->ttl = peer.ttl;
  verdict->cookie = key->protocol == IPPROTO_TCP ? peer.cookie : 0;
  return 1;
}

/** An ARP request or a neighbour solicitation with its sender's MAC, as Linux sends them. */
struct question {
  __u16 unused;  // aligns what follows Ethernet's header
  __u16 destination[3], source[3], type;
  union {
    struct {
      __u16 hardware, protocol, lengths, operation;
      __u16 sender_mac[3], sender[2], target_mac[3], target[2];
    } arp;
    struct {
      __u32 version;
      __u16 length, next_and_hops;
      __u32 source[4], destination[4];
      __u16 type_and_code, checksum;
      __u32 flags, target[4];
      __u16 option, mac[3];
    } ndp;
  };
} __attribute__((aligned(8)));

#define ARP_FRAME 42
#define NDP_FRAME 86
#define NDP_LENGTH 32

/** Reports whether the frame is a question for another station's address. `target` gets that address. */
INLINE int read_question(struct __sk_buff *skb, struct question *frame, struct neighbor_key *target) {
  if (skb->protocol == NETWORK16(ETH_P_ARP)) {
    if (copy(skb, 0, frame->destination, ARP_FRAME) || frame->arp.hardware != NETWORK16(1)) return 0;
    if (frame->arp.protocol != NETWORK16(ETH_P_IP) || frame->arp.lengths != NETWORK16(0x0604)) return 0;
    __builtin_memcpy(target->address, frame->arp.target, 4);
    // Probes for duplicates are for the owner to answer.
    return frame->arp.operation == NETWORK16(1) && (frame->arp.sender[0] | frame->arp.sender[1]);
  }
  if (skb->protocol != NETWORK16(ETH_P_IPV6) || skb->len != NDP_FRAME || copy(skb, 0, frame->destination, NDP_FRAME)) return 0;
  if (frame->ndp.length != NETWORK16(NDP_LENGTH) || frame->ndp.next_and_hops != NETWORK16(IPPROTO_ICMPV6 << 8 | 255)) return 0;
  target->is_ipv6 = 1;
  __builtin_memcpy(target->address, frame->ndp.target, 16);
  return frame->ndp.type_and_code == NETWORK16(135 << 8) && frame->ndp.option == NETWORK16(0x0101);
}

INLINE void write_arp_reply(struct question *frame) {
  __u16 asker[2] = {frame->arp.sender[0], frame->arp.sender[1]};
  frame->arp.operation = NETWORK16(2);
  __builtin_memcpy(frame->arp.target_mac, frame->arp.sender_mac, 6);
  __builtin_memcpy(frame->arp.sender_mac, frame->source, 6);
  __builtin_memcpy(frame->arp.sender, frame->arp.target, 4);
  __builtin_memcpy(frame->arp.target, asker, 4);
}

/** As wasm/wire/ndp.ts does. */
INLINE void write_advertisement(struct question *frame) {
  __builtin_memcpy(frame->ndp.destination, frame->ndp.source, 16);
  __builtin_memcpy(frame->ndp.source, frame->ndp.target, 16);
  frame->ndp.type_and_code = NETWORK16(136 << 8);
  frame->ndp.checksum = 0;
  frame->ndp.flags = NETWORK32(0x60000000);
  frame->ndp.option = NETWORK16(0x0201);
  __builtin_memcpy(frame->ndp.mac, frame->source, 6);
  __u32 sum = difference(0, 0, frame->ndp.source, 32 + NDP_LENGTH, NETWORK16(NDP_LENGTH + IPPROTO_ICMPV6));
  sum = (sum & 0xffff) + (sum >> 16);
  frame->ndp.checksum = ~((sum & 0xffff) + (sum >> 16));
}

/**
 * Turns ARP and neighbour solicitations from a veth into their answers while the engine is away, and reports whether it did. Stations with
 * rules get answers too, as from the engine, or their known flows would end with their neighbour entries.
 */
INLINE int answer_neighbor(struct __sk_buff *skb, __u32 veth) {
  __u64 seen_ns = 0;
  if (skb->protocol == NETWORK16(ETH_P_IP) || skb->vlan_present || engine_at(now_ns(), &seen_ns) < AWAY) return 0;
  __u32 generation;
  struct neighbor_key target = {};
  struct question frame = {};
  struct station asker, owner;
  if (!find_network(veth, &target.network, &generation) || !read_question(skb, &frame, &target)) return 0;
  const struct neighbor *found = lookup(&neighbors, &target);
  if (!found || is_same_mac(found->mac, frame.source)) return 0;
  if (!find_station(target.network, frame.source, &asker) || asker.veth != veth) return 0;
  if ((asker.flags & ISOLATED) && find_station(target.network, found->mac, &owner) && (owner.flags & ISOLATED)) return 0;
  __builtin_memcpy(frame.destination, frame.source, 6);
  __builtin_memcpy(frame.source, found->mac, 6);
  if (target.is_ipv6) {
    write_advertisement(&frame);
    return !write(skb, 0, frame.destination, NDP_FRAME, BPF_F_RECOMPUTE_CSUM);
  }
  write_arp_reply(&frame);
  return !write(skb, 0, frame.destination, ARP_FRAME, 0);
}
