// The fast path: programs for tc that the addon loads (src/fast_path). A veth connects a sandbox with the namespace of
// all veths, where each has a TAP that the engine reads:
//
//   eth0 of a sandbox ───── veth (index i) ── `cable` ┬─ known flow ──> eth0 of another sandbox, or the veth of a gateway
//                                                     └─ all else ────> TAP (index i + TAPS) ──> engine
//   eth0 of a sandbox <─── `engine` ── TAP <── engine
//
// A network's gateway is a TAP in the host's namespace, as it is without veths, because programs such as dhcpcd ignore TAPs. The veth
// beside it only carries known flows:
//
//   host ──> TAP of a gateway (index g) ── `gateway` ┬─ known flow ──> veth (g + TAPS to g + GATEWAYS) ── `onward` ──> eth0 of a sandbox
//                                                    └─ all else ────> engine
//   host <── TAP of a gateway <── `host` ─── veth (g + GATEWAYS to g + TAPS) <── `cable`
//
// Known flows to and from other hosts are VXLAN, as the engine sends it to hosts without Weft. They pass a veth, the trunk, between the
// host's namespace and that of all veths:
//
//   `cable` ─ known ─ adds headers ──> trunk ── `outward` ──> route and neighbour of the host ──> uplink
//   uplink ── `uplink` ┬─ known flow ──> trunk ── `inward` ─ removes headers ──> eth0 of a sandbox
//                      └─ all else ────> other programs' filters, the host's firewall, the engine's socket
//
// Flows between a gateway and another host, as on routed networks, stay in the host's namespace: `gateway` adds the headers, and `uplink`
// removes them.
//
// The kernel's own VXLAN device isn't used, because it can't share its UDP port with the engine's sockets. But GRO only merges segments on
// a port that has such a device. So TCP goes to a second port if the other host accepts that, with its cookie in VXLAN's reserved bits
// (wasm/tables/second-port.ts).
//
// The engine has judged each flow here. The table has what it did with a packet, and these programs repeat that for packets that differ in
// nothing that the engine looks at. Everything else goes to the engine: the starts and ends of connections that it tracks, fragments, IP
// options, extension headers, VLAN tags, and all protocols but TCP, UDP and ping. Where it ignores TCP's ports, one entry is reused for all
// connections between two addresses (wasm/state/fast-path.ts).
//
// Packets to a service get the address and MAC of the member that the engine has chosen, and the answers those of the service. A flow has
// both, so there is no table of services here. Between hosts, the client's host translates. Flows of the routing mesh also change from the
// network of the service to that of its member.
//
// Flows of encrypted networks are only known between sandboxes of this host. Whatever the table says, `find` returns no flow to or from
// another host unless the control plane has marked its networks as plain.
//
// A flow is judged again if its network's generation has changed, and each minute (services: every four seconds, other hosts: each second).
// That keeps alive what the engine has learned. outage.h says what happens while the engine doesn't run.
#include "outage.h"
#include "shared.h"

/** The engine may have lost the last packet. An engine that hangs is late by then, so a flow loses only one. */
#define ASK_AGAIN_NS LATE_NS
/**
 * Datagrams that come one by one cost the kernel its whole path each, in the sender's thread. The engine handles them in batches, and passes
 * on twice as many. So it gets flows that have more than BURST_MAX of them in BURST_NS: 20,000 per second.
 */
#define BURST_MAX 200
#define BURST_NS 10000000
#define BUSY_NS 10000000000

/** Continues a checksum over words of 8 bytes. src/fast_path/tables.rs computes the same. */
INLINE __u64 add_words(__u64 sum, const void *from, __u32 bytes) {
  const __u64 __attribute__((may_alias)) *words = from;
#pragma unroll
  for (__u32 i = 0; i < bytes / 8; i++) {
    sum = (sum ^ words[i]) * 0x9e3779b97f4a7c15;
    sum ^= sum >> 32;
  }
  return sum;
}

INLINE int has_generation(__u32 number, __u32 generation) {
  const struct network *network = lookup(&networks, &number);
  return network && network->generation == generation;
}

/** Returns the entry for any ports, unless that is out of date and the flow has its own. `key` becomes the entry's. */
INLINE struct flow *choose_entry(struct key *key) {
  if (key->protocol != IPPROTO_TCP) return lookup(&flows, key);
  __u32 ports = key->ports;
  key->ports = 0;
  key->protocol = IPPROTO_TCP | ANY_PORTS;
  struct flow *any = lookup(&flows, key);
  if (any && has_generation(any->verdict.network, any->verdict.generation) && now_ns() <= any->until_ns) return any;
  key->ports = ports;
  key->protocol = IPPROTO_TCP;
  struct flow *own = lookup(&flows, key);
  if (own) return own;
  key->ports = 0;
  key->protocol = IPPROTO_TCP | ANY_PORTS;
  return any;
}

/**
 * Returns a flow's entry, and copies its verdict. The kernel reuses the memory of a replaced entry at once, for any other flow, even while a
 * program has it. So only the copy decides where a packet goes, and its checksum shows that all of it belongs to this key.
 */
INLINE struct flow *find(struct key *key, struct verdict *verdict) {
  __u32 ports = key->ports, protocol = key->protocol;
  struct flow *flow = choose_entry(key);
  __u64 sum = add_words(0, key, sizeof(*key));
  __u8 is_reused = key->protocol / ANY_PORTS;
  key->ports = ports;
  key->protocol = protocol;
  if (!flow) return 0;
  *verdict = flow->verdict;
  // The compiler must not read the entry again in place of the copy.
  asm volatile("" : : "r"(verdict) : "memory");
  if (add_words(sum, verdict, sizeof(*verdict)) != flow->checksum) return 0;
  verdict->is_reused = is_reused;
  return !verdict->remote || (is_plain(verdict->network) && is_plain(verdict->vip_network)) ? flow : 0;
}

INLINE int has_generations(const struct verdict *verdict) {
  return has_generation(verdict->network, verdict->generation) && has_generation(verdict->vip_network, verdict->vip_generation);
}

/**
 * Reports whether the engine would still decide as it did. Now and then, it gets a packet to confirm that, while the others pass. `flags`:
 * of TCP.
 */
INLINE int is_current(struct flow *flow, const struct verdict *verdict, __u32 flags) {
  if (!has_generations(verdict)) return 0;
  __u64 now = now_ns(), seen_ns = 0;
  enum engine engine = engine_at(now, &seen_ns);
  if (engine == GIVEN_UP || ((flags & (FIN | RST)) && !verdict->may_end && engine != AWAY)) return 0;
  // Leases stand still with the engine. outage.h decides about new connections then.
  if (engine != PRESENT) return !(flags & SYN) && seen_ns <= flow->until_ns;
  if (now > flow->until_ns) return 0;
  // The engine records no flow for the end of a connection.
  if (now < flow->renew_ns || (flags & (FIN | RST)) || now < flow->asked_ns + ASK_AGAIN_NS) return 1;
  flow->asked_ns = now;
  return 0;
}

/** Reports whether the frame that begins at byte `at` is a SYN that the engine has to judge, or whose MSS it may lower. */
INLINE int is_engines_syn(struct __sk_buff *skb, __u32 at, const struct key *key, const struct verdict *verdict, __u32 flags) {
  if (!(flags & SYN)) return 0;
  const volatile struct presence *daemon = own_presence();
  if (!verdict->is_reused || !daemon || has_ended(daemon)) return 1;
  // After a change of the host's firewall, the next connection has to pass it.
  struct peer_key path = {.remote = verdict->remote, .is_incoming = verdict->veth != 0};
  if (verdict->remote && !lookup(&peers, &path)) return 1;
  if (!verdict->mtu) return 0;
  // Linux, Windows and macOS put the MSS first: kind 2, length 4.
  __u32 headers = key->is_ipv6 ? IPV6_HEADERS : IPV4_HEADERS;
  __u16 option[2];
  if (copy(skb, at + headers, option, sizeof(option)) || option[0] != NETWORK16(0x0204)) return 1;
  return NETWORK16(option[1]) + headers - ETH_HLEN > verdict->mtu;
}

/** How many packets the receiver has sent back. */
INLINE __u64 count_answers(const struct key *key, const struct verdict *verdict) {
  struct key back = {.veth = verdict->remote ? FROM_VNI | verdict->vni : verdict->veth, .protocol = key->protocol, .is_ipv6 = key->is_ipv6};
  back.ports = key->ports << 16 | key->ports >> 16;
  __builtin_memcpy(back.source, verdict->change == TO_MEMBER ? verdict->address : key->destination, 16);
  __builtin_memcpy(back.destination, verdict->change == FROM_MEMBER ? verdict->address : key->source, 16);
  const struct flow *answers = lookup(&flows, &back);
  return answers ? answers->packets : 0;
}

/**
 * Reports whether so many datagrams come that the engine is faster. Requests whose sender waits for each answer don't count, because they
 * can't come in batches.
 */
INLINE int is_busy(const struct key *key, struct flow *flow, const struct verdict *verdict) {
  __u64 now = now_ns();
  if (now < flow->busy_ns) return 1;
  if (++flow->burst_packets <= BURST_MAX && now <= flow->burst_ns + BURST_NS) return 0;
  __u64 answers = count_answers(key, verdict);
  int is_burst = flow->burst_packets > BURST_MAX && now <= flow->burst_ns + BURST_NS;
  if (is_burst && answers - flow->burst_answers < BURST_MAX / 2) {
    flow->busy_ns = now + BUSY_NS;
    return 1;
  }
  flow->burst_ns = now;
  flow->burst_packets = 1;
  flow->burst_answers = answers;
  return 0;
}

INLINE int has_macs(const __u32 *frame, const struct verdict *verdict) {
  return frame[0] == verdict->macs[0] && frame[1] == verdict->macs[1] && frame[2] == verdict->macs[2];
}

INLINE int fits(const struct __sk_buff *skb, const struct verdict *verdict, __u32 headers) {
  return verdict->mtu == 0 || (skb->gso_size ? headers + skb->gso_size : skb->len - ETH_HLEN) <= verdict->mtu;
}

/** Reports whether the kernel may forward the frame as the engine forwarded others of its flow. */
INLINE int is_known(struct __sk_buff *skb, struct flow *flow, const struct verdict *verdict, __u32 headers, __u32 flags) {
  void *data = (void *)(long)skb->data, *end = (void *)(long)skb->data_end;
  if (data + ETH_HLEN > end || !has_macs(data, verdict)) return 0;
  return fits(skb, verdict, headers) && is_current(flow, verdict, flags);
}

/** `bytes`: of the sandbox's frame. */
INLINE void count_ports(const struct verdict *verdict, __u32 bytes) {
  __u32 from = verdict->from, to = verdict->to;
  struct count *sender = lookup(&counts, &from), *receiver = lookup(&counts, &to);
  if (sender) {
    sender->rx_packets++;
    sender->rx_bytes += bytes + (verdict->remote && verdict->veth ? VXLAN_LENGTH : 0);
  }
  if (receiver) {
    receiver->tx_packets++;
    receiver->tx_bytes += bytes + (verdict->remote && !verdict->veth ? VXLAN_LENGTH : 0);
  }
}

/** `payload`: the bytes behind all of the frame's headers. */
INLINE void count(struct flow *flow, const struct verdict *verdict, __u32 bytes, __u32 payload) {
  count_ports(verdict, bytes);
  // No watch reads such an entry, and all CPUs would write to it.
  if (verdict->is_reused) return;
  __sync_fetch_and_add(&flow->packets, 1);
  __sync_fetch_and_add(&flow->bytes, payload);
  if (!verdict->change) return;
  __u32 number = verdict->member;
  struct count *member = lookup(&members, &number);
  if (!member) return;
  int is_answer = verdict->change == FROM_MEMBER;
  __sync_fetch_and_add(is_answer ? &member->tx_packets : &member->rx_packets, 1);
  __sync_fetch_and_add(is_answer ? &member->tx_bytes : &member->rx_bytes, bytes);
}

/** Reports whether the kernel may forward a frame from this host. `key` has the veth by which the frame came, and gets the rest. */
INLINE int decide(struct __sk_buff *skb, struct key *key, struct verdict *verdict) {
  __u32 flags = 0, headers = read_flow(skb, 0, key, &flags);
  if (!headers) return 0;
  struct flow *flow = find(key, verdict);
  if (flow && !is_engines_syn(skb, 0, key, verdict, flags) && is_known(skb, flow, verdict, headers, flags) &&
      !(key->protocol == IPPROTO_UDP && !skb->gso_size && is_busy(key, flow, verdict) && !may_overtake(key))) {
    count(flow, verdict, skb->len, skb->len - ETH_HLEN - headers);
    return 1;
  }
  if (!may_overtake(key) || !bridge(skb, 0, key, flags, verdict) || !fits(skb, verdict, headers)) return 0;
  note_bridged(key, verdict);
  count_ports(verdict, skb->len);
  return 1;
}

/**
 * Finds the verdict again for a frame that a program in the host's namespace has accepted, and sent here. `is_known`: `verdict` is that of
 * the table of flows. Its generation may have changed since, but the frame was sent before. Or the entry was out of date by then, and the
 * frame is bridged.
 */
INLINE int decide_again(struct __sk_buff *skb, __u32 at, const struct key *key, __u32 flags, int is_known, struct verdict *verdict) {
  return (is_known && has_generations(verdict)) || bridge(skb, at, key, flags, verdict) || is_known;
}

/**
 * Hands a frame to the other end of a veth. That is fastest without transmitting it, but before Linux 6.7 the receiving interface doesn't
 * count such frames. The addon finds out which applies (src/fast_path/self_test.rs).
 */
INLINE int deliver(struct __sk_buff *skb, __u32 veth) {
  __u32 first = 0;
  const __u32 *must_transmit = lookup(&transmits, &first);
  if (must_transmit && *must_transmit) return send_out(veth, 0);
  // The frame wasn't for the MAC of the interface that received it. Kernels from before May 2025 keep that mark, and the sandbox drops it.
  if (skb->pkt_type == PACKET_OTHERHOST) change_type(skb, PACKET_HOST);
  return send_in(veth, 0);
}

/**
 * Replaces an address and the MACs in a frame to a service, or in the answer. The frame begins at byte `at`. The kernel's functions know
 * whether its checksum is unfinished. Returns 0 unless the kernel has no memory.
 */
INLINE long translate(struct __sk_buff *skb, __u32 at, const struct key *key, const struct verdict *verdict) {
  int is_answer = verdict->change == FROM_MEMBER, is_ipv4 = !key->is_ipv6;
  __u32 address = at + ETH_HLEN + (is_ipv4 ? offsetof(struct iphdr, saddr) : offsetof(struct ipv6hdr, saddr));
  __u32 bytes = is_ipv4 ? 4 : 16;
  __u32 checksum = at + (is_ipv4 ? IPV4_TRANSPORT : IPV6_TRANSPORT) +
                   (key->protocol == IPPROTO_TCP ? offsetof(struct tcphdr, check) : offsetof(struct udphdr, check));
  __u64 change = difference(is_answer ? key->source : key->destination, 16, verdict->address, 16, 0);
  if (!is_answer) address += bytes;
  // IPv4 has a checksum of its own, which makes up for the changed address in the sum over the whole packet that some cards provide.
  __u64 recompute = is_ipv4 ? 0 : BPF_F_RECOMPUTE_CSUM;
  if (write(skb, at, verdict->new_macs, sizeof(verdict->new_macs), 0)) return 1;
  // Between hosts, packets of the routing mesh keep their addresses.
  const __u32 *former = is_answer ? key->source : key->destination, *next = verdict->address;
  if (former[0] == next[0] && former[1] == next[1] && former[2] == next[2] && former[3] == next[3]) return 0;
  if (is_ipv4 && replace_l3(skb, at + ETH_HLEN + offsetof(struct iphdr, check), 0, change, 0)) return 1;
  if (write(skb, address, verdict->address, bytes, recompute)) return 1;
  // Datagrams without a checksum stay so.
  return replace_l4(skb, checksum, 0, change, BPF_F_PSEUDO_HDR | (key->protocol == IPPROTO_UDP ? BPF_F_MARK_MANGLED_0 : 0));
}

/** The headers in front of a frame for another host. */
struct outer {
  struct ethhdr eth;
  struct iphdr ip;
  struct udphdr udp;
  __u32 vxlan[2];
} __attribute__((packed));

#define OUTER_WITHOUT_ETHERNET (sizeof(struct outer) - ETH_HLEN)
#define ENCAPSULATION                                                                                                          \
  (BPF_F_ADJ_ROOM_FIXED_GSO | BPF_F_ADJ_ROOM_ENCAP_L3_IPV4 | BPF_F_ADJ_ROOM_ENCAP_L4_UDP | BPF_F_ADJ_ROOM_ENCAP_L2(ETH_HLEN) | \
   BPF_F_ADJ_ROOM_ENCAP_L2_ETH)
#define HAS_VNI NETWORK32(0x08000000)
/** As in wasm/shared/abi.ts. */
#define SECOND_PORT_DISTANCE 10000

INLINE __u16 second_port(const struct verdict *verdict) {
  return NETWORK16((__u16)(NETWORK16(verdict->udp_port) + SECOND_PORT_DISTANCE));
}

/** The kernel refuses to add headers to a frame that is tunnelled already. The engine has to get it. */
#define REFUSED 1
#define BROKEN 2

/** Adds the headers for another host to a known frame. Returns 0, REFUSED if the frame is still as it came, or BROKEN. */
INLINE int encapsulate(struct __sk_buff *skb, const struct key *key, const struct verdict *verdict) {
  struct {
    struct outer outer;
    struct ethhdr eth;
  } __attribute__((packed)) headers = {};
  struct outer *outer = &headers.outer;
  __u32 length = skb->len + OUTER_WITHOUT_ETHERNET;
  if (copy(skb, 0, &headers.eth, ETH_HLEN)) return BROKEN;
  // The kernel writes the real MACs. Until then, the sender's has the interface by which the frame leaves.
  outer->eth.h_proto = NETWORK16(ETH_P_IP);
  __builtin_memcpy(outer->eth.h_source, &verdict->uplink, sizeof(verdict->uplink));
  outer->ip.version = 4;
  outer->ip.ihl = 5;
  outer->ip.tot_len = NETWORK16((__u16)length);
  outer->ip.frag_off = NETWORK16(0x4000);
  outer->ip.ttl = verdict->ttl;
  outer->ip.protocol = IPPROTO_UDP;
  outer->ip.saddr = verdict->local;
  outer->ip.daddr = verdict->remote;
  void *data = (void *)(long)skb->data, *end = (void *)(long)skb->data_end;
  if (data + ETH_HLEN + 8 > end) return BROKEN;
  __u8 *ip = data + ETH_HLEN;
  // Routers on the way may mark congestion if the sandboxes understand it (RFC 6040).
  outer->ip.tos = (headers.eth.h_proto == NETWORK16(ETH_P_IP) ? ip[1] : ip[1] >> 4) & 3;
  __u32 sum = 0;
  __u16 *words = (void *)&outer->ip;
#pragma unroll
  for (int i = 0; i < 10; i++) sum += words[i];
  sum = (sum & 0xffff) + (sum >> 16);
  outer->ip.check = ~((sum & 0xffff) + (sum >> 16));
  outer->udp.source = verdict->is_reused ? source_port_of(key) : verdict->source_port;
  outer->udp.dest = verdict->cookie ? second_port(verdict) : verdict->udp_port;
  outer->udp.len = NETWORK16((__u16)(length - sizeof(struct iphdr)));
  outer->vxlan[0] = HAS_VNI | NETWORK32(verdict->cookie);
  outer->vxlan[1] = NETWORK32(verdict->vni << 8);
  if (make_room(skb, sizeof(struct outer), BPF_ADJ_ROOM_MAC, ENCAPSULATION)) return REFUSED;
  if (write(skb, 0, &headers, sizeof(headers), BPF_F_INVALIDATE_HASH)) return BROKEN;
  return verdict->change && translate(skb, sizeof(struct outer), key, verdict) ? BROKEN : 0;
}

/** Sends a known frame to a sandbox of this host, or to the host. */
INLINE int send_local(struct __sk_buff *skb, const struct key *key, const struct verdict *verdict) {
  return verdict->change && translate(skb, 0, key, verdict) ? TC_ACT_SHOT : deliver(skb, verdict->veth);
}

/** For frames that a sandbox sends. */
SECTION("tc/cable") int cable(struct __sk_buff *skb) {
  struct key key = {.veth = skb->ifindex};
  struct verdict verdict;
  if (!decide(skb, &key, &verdict)) return send_out(skb->ifindex + (answer_neighbor(skb, key.veth) ? 0 : TAPS), 0);
  if (!verdict.remote) return send_local(skb, &key, &verdict);
  int failure = encapsulate(skb, &key, &verdict);
  if (failure) return failure == REFUSED ? send_out(skb->ifindex + TAPS, 0) : TC_ACT_SHOT;
  return send_in(TRUNK, 0);
}

/** For frames that the engine sends to a sandbox. */
SECTION("tc/engine") int engine(struct __sk_buff *skb) {
  return deliver(skb, skb->ifindex - TAPS);
}

/** For frames that the host sends to a network. Those that aren't known take their usual way, past other programs' filters. */
SECTION("tc/gateway") int gateway(struct __sk_buff *skb) {
  struct key key = {.veth = skb->ifindex + GATEWAYS};
  struct verdict verdict;
  if (!decide(skb, &key, &verdict)) return answer_neighbor(skb, key.veth) ? send_out(skb->ifindex, BPF_F_INGRESS) : TC_ACT_UNSPEC;
  if (!verdict.remote) return send_out(skb->ifindex + TAPS, 0);
  int failure = encapsulate(skb, &key, &verdict);
  if (failure) return failure == REFUSED ? TC_ACT_UNSPEC : TC_ACT_SHOT;
  // The engine's datagrams have neither. The mark of the inner packet would choose the route.
  skb->mark = 0;
  skb->priority = 0;
  return send_routed(verdict.uplink, 0, 0, 0);
}

/** For those of them that the kernel forwards, and that stay on this host. */
SECTION("tc/onward") int onward(struct __sk_buff *skb) {
  struct key key = {.veth = skb->ifindex};
  struct verdict verdict;
  __u32 flags = 0, macs[3];
  if (!read_flow(skb, 0, &key, &flags) || copy(skb, 0, macs, sizeof(macs))) return TC_ACT_SHOT;
  int is_known = find(&key, &verdict) && has_macs(macs, &verdict);
  return decide_again(skb, 0, &key, flags, is_known, &verdict) && !verdict.remote ? send_local(skb, &key, &verdict) : TC_ACT_SHOT;
}

/** For known frames that a sandbox sends to the host. */
SECTION("tc/host") int host(struct __sk_buff *skb) {
  return send_out(skb->ifindex - TAPS, BPF_F_INGRESS);
}

/** For frames that the VXLAN device of the second port receives. */
SECTION("tc/closed") int closed(struct __sk_buff *skb) {
  (void)skb;
  return TC_ACT_SHOT;
}

/** For known datagrams to other hosts, in the host's namespace. */
SECTION("tc/outward") int outward(struct __sk_buff *skb) {
  void *data = (void *)(long)skb->data, *end = (void *)(long)skb->data_end;
  struct ethhdr *eth = data;
  if (data + ETH_HLEN > end) return TC_ACT_SHOT;
  __u32 uplink;
  __builtin_memcpy(&uplink, eth->h_source, sizeof(uplink));
  return send_routed(uplink, 0, 0, 0);
}

/**
 * Reads the flow of a VXLAN datagram from another host, like `read_flow`. The kernel may have joined several datagrams, for the engine's
 * socket. They stay together, and the engine gets them.
 */
INLINE __u32 read_remote(struct __sk_buff *skb, struct key *key, __u32 *flags) {
  __u32 headers = read_flow(skb, sizeof(struct outer), key, flags);
  if (!headers) return 0;
  void *data = (void *)(long)skb->data, *end = (void *)(long)skb->data_end;
  struct outer *outer = data;
  struct iphdr *ip = (void *)(outer + 1) + ETH_HLEN;
  if ((void *)(ip + 1) > end || outer->eth.h_proto != NETWORK16(ETH_P_IP) || outer->ip.ihl != 5) return 0;
  if (outer->ip.protocol != IPPROTO_UDP || (outer->vxlan[1] & NETWORK32(0xff))) return 0;
  // Routers have marked congestion: the engine tells the sandbox. Fragments can't be known either.
  if ((outer->ip.tos & 3) == 3 || (outer->ip.frag_off & NETWORK16(0x3fff))) return 0;
  struct ethhdr *eth = (void *)(outer + 1);
  __u32 length = eth->h_proto == NETWORK16(ETH_P_IP) ? NETWORK16(ip->tot_len)
                                                     : NETWORK16(((struct ipv6hdr *)ip)->payload_len) + sizeof(struct ipv6hdr);
  key->veth = FROM_VNI | NETWORK32(outer->vxlan[1]) >> 8;
  return length + ETH_HLEN + sizeof(struct outer) == skb->len ? headers : 0;
}

/** Reports whether the datagram has the MACs, addresses and UDP port for which the verdict was made. */
INLINE int has_headers(const struct __sk_buff *skb, const struct verdict *verdict) {
  void *data = (void *)(long)skb->data, *end = (void *)(long)skb->data_end;
  const struct outer *outer = data;
  if ((void *)(outer + 1) + ETH_HLEN > end || !has_macs((const void *)(outer + 1), verdict)) return 0;
  if (verdict->remote != outer->ip.saddr || verdict->local != outer->ip.daddr) return 0;
  if (outer->vxlan[0] == HAS_VNI) return outer->udp.dest == verdict->udp_port;
  return outer->vxlan[0] == (HAS_VNI | NETWORK32(verdict->cookie)) && outer->udp.dest == second_port(verdict);
}

/** Reports whether a packet may be VXLAN. Costs the host's other packets as little as possible. */
INLINE int may_be_vxlan(const struct __sk_buff *skb) {
  __u8 protocol;
  __u32 flags;
  if (skb->protocol != NETWORK16(ETH_P_IP) || copy(skb, offsetof(struct outer, ip.protocol), &protocol, 1)) return 0;
  return protocol == IPPROTO_UDP && !copy(skb, offsetof(struct outer, vxlan), &flags, 4) && (flags & NETWORK32(0xff000000)) == HAS_VNI;
}

/**
 * Merged segments are marked as tunnelled, and only this flag removes the mark with the headers. Sockets and veths ignore the mark. But a NIC
 * that segments tunnels takes the frame for one, and with virtio, the hypervisor drops it. This is BPF_F_ADJ_ROOM_DECAP_L4_UDP, which older
 * headers lack.
 */
#define UNMARK (1ULL << 10)
#define LONGER_THAN_ANY_FRAME (1 << 30)

/** Reports whether the kernel knows UNMARK. It checks the flags before it refuses the length. */
INLINE int can_unmark(struct __sk_buff *skb) {
  return make_room(skb, -LONGER_THAN_ANY_FRAME, BPF_ADJ_ROOM_MAC, UNMARK) != -EINVAL;
}

/** Reports whether a program of the host has this TCP connection. */
INLINE int has_socket(struct __sk_buff *skb, const struct key *key, const struct verdict *verdict) {
  const __u32 *source = verdict->change == FROM_MEMBER ? verdict->address : key->source;
  struct bpf_sock_tuple ends;
  struct bpf_sock *socket;
  if (key->is_ipv6) {
    __builtin_memcpy(ends.ipv6.saddr, source, 16);
    __builtin_memcpy(ends.ipv6.daddr, key->destination, 16);
    __builtin_memcpy(&ends.ipv6.sport, &key->ports, 4);
    socket = find_tcp_socket(skb, &ends, sizeof(ends.ipv6), BPF_F_CURRENT_NETNS, 0);
  } else {
    ends.ipv4.saddr = source[0];
    ends.ipv4.daddr = key->destination[0];
    __builtin_memcpy(&ends.ipv4.sport, &key->ports, 4);
    socket = find_tcp_socket(skb, &ends, sizeof(ends.ipv4), BPF_F_CURRENT_NETNS, 0);
  }
  if (!socket) return 0;
  int is_connected = socket->state != BPF_TCP_LISTEN;
  release_socket(socket);
  return is_connected;
}

/** The MAC from which the routing mesh answers: VIP_MAC_HIGH and VIP_MAC_LOW in wasm/shared/abi.ts. */
#define VIP_MAC NETWORK16(0x0a57), NETWORK16(0x4546), NETWORK16(0x5400)

/**
 * Reports whether a frame to a gateway answers a client for which the host forwards. It comes from the routing mesh, or the host
 * masquerades the client, as for a NodePort. Then it has the gateway's own address, but no socket.
 */
INLINE int is_for_client(struct __sk_buff *skb, const struct key *key, const struct verdict *verdict) {
  __u16 macs[6];
  __builtin_memcpy(macs, verdict->macs, sizeof(macs));
  struct neighbor_key target = {.network = verdict->network, .is_ipv6 = key->is_ipv6};
  __builtin_memcpy(target.address, key->destination, 16);
  const struct neighbor *owner = lookup(&neighbors, &target);
  const __u16 of_services[3] = {VIP_MAC};
  return (is_same_mac(macs + 3, of_services) || (owner && is_same_mac(owner->mac, macs))) && !has_socket(skb, key, verdict);
}

/**
 * Reports whether the host may forward frames of this flow to a NIC with the mark of a tunnel. The engine's copies have none. It gets all of
 * the flow for a while, so that single segments don't overtake merged ones.
 */
INLINE int would_leave_marked(struct __sk_buff *skb, const struct key *key, struct flow *flow, const struct verdict *verdict) {
  if (verdict->veth < GATEWAYS || key->protocol != IPPROTO_TCP) return 0;
  __u64 now = now_ns();
  if (now < flow->busy_ns) return 1;
  if (!skb->gso_size || can_unmark(skb) || !is_for_client(skb, key, verdict)) return 0;
  flow->busy_ns = now + BUSY_NS;
  return 1;
}

/** Removes the headers from a known datagram. Returns 0 unless the kernel has no memory. */
INLINE long decapsulate(struct __sk_buff *skb) {
  struct ethhdr eth;
  if (copy(skb, sizeof(struct outer), &eth, ETH_HLEN)) return 1;
  __s32 bytes = sizeof(struct outer);
  if (eth.h_proto == NETWORK16(ETH_P_IPV6)) {
    // Only this tells the kernel that the packet is IPv6. It makes room for the longer header, which isn't needed.
    if (change_protocol(skb, NETWORK16(ETH_P_IPV6), 0)) return 1;
    bytes += sizeof(struct ipv6hdr) - sizeof(struct iphdr);
  }
  __u64 flags = BPF_F_ADJ_ROOM_FIXED_GSO | (skb->gso_size && can_unmark(skb) ? UNMARK : 0);
  return make_room(skb, -bytes, BPF_ADJ_ROOM_MAC, flags) || write(skb, 0, &eth, ETH_HLEN, BPF_F_INVALIDATE_HASH);
}

/** Reports whether the kernel may forward a datagram from another host. */
INLINE int decide_remote(struct __sk_buff *skb, struct key *key, struct verdict *verdict) {
  __u32 flags = 0, headers = read_remote(skb, key, &flags), bytes = skb->len - sizeof(struct outer);
  if (!headers) return 0;
  struct flow *flow = find(key, verdict);
  // On other interfaces, the host's firewall and rp_filter may refuse the other host's address.
  if (flow && has_headers(skb, verdict) && verdict->uplink == skb->ifindex &&
      !is_engines_syn(skb, sizeof(struct outer), key, verdict, flags) && is_current(flow, verdict, flags)) {
    if (has_successor(skb, verdict) || (would_leave_marked(skb, key, flow, verdict) && !may_overtake(key))) return 0;
    count(flow, verdict, bytes, bytes - ETH_HLEN - headers);
    return 1;
  }
  if (!bridge(skb, sizeof(struct outer), key, flags, verdict) || !has_headers(skb, verdict) || verdict->uplink != skb->ifindex) return 0;
  if (!may_overtake(key)) {
    // The engine records no flow for the end of a connection.
    if (!(flags & (FIN | RST))) doubt_peer(verdict->remote);
    return 0;
  }
  if (has_successor(skb, verdict)) return 0;
  note_bridged(key, verdict);
  count_ports(verdict, bytes);
  return 1;
}

/** For frames that an uplink receives. */
SECTION("tc/uplink") int uplink(struct __sk_buff *skb) {
  if (!may_be_vxlan(skb) || skb->pkt_type != PACKET_HOST) return TC_ACT_UNSPEC;
  struct key key = {};
  struct verdict verdict;
  if (!decide_remote(skb, &key, &verdict)) return TC_ACT_UNSPEC;
  if (verdict.veth < GATEWAYS) return send_in(TRUNK_ON_HOST, 0);
  if (decapsulate(skb) || (verdict.change && translate(skb, 0, &key, &verdict))) return TC_ACT_SHOT;
  // The host's firewall must see the frame as if the engine had sent it.
  skb->mark = 0;
  return send_out(verdict.veth - GATEWAYS, BPF_F_INGRESS);
}

/** For known datagrams from other hosts, in the namespace of all veths. */
SECTION("tc/inward") int inward(struct __sk_buff *skb) {
  struct key key = {};
  struct verdict verdict;
  __u32 flags = 0;
  if (!read_remote(skb, &key, &flags)) return TC_ACT_SHOT;
  int is_known = find(&key, &verdict) && has_headers(skb, &verdict);
  if (!decide_again(skb, sizeof(struct outer), &key, flags, is_known, &verdict) || decapsulate(skb)) return TC_ACT_SHOT;
  return send_local(skb, &key, &verdict);
}
