// What forward.c and outage.h share: the table of flows, and how a frame's flow is read.
#pragma once
#include "helpers.h"

// Interfaces that belong together have indexes with these differences, so no table has to connect them.
#define TAPS 0x40000000
#define GATEWAYS 0x20000000
/** The trunk's end in the namespace of all veths, and in that of the host. */
#define TRUNK 0x3fffffff
#define TRUNK_ON_HOST 0x3ffffffe
/** Flows from other hosts have their VNI with this bit in place of a veth. */
#define FROM_VNI 0x80000000
/** What the engine does with packets to a service and with the answers: another destination, or another source. */
#define TO_MEMBER 1
#define FROM_MEMBER 2
/** In a key's protocol: the entry is for all TCP between its addresses, and its ports are 0. */
#define ANY_PORTS 0x1000000

struct key {
  __u32 veth;
  __u32 ports;  // source and destination, as in the packet. A ping has its identifier twice
  __u32 source[4], destination[4];  // an IPv4 address is the first word, and the others are 0
  __u32 protocol;  // ICMP has its type and code in the next two bytes
  __u32 is_ipv6;  // otherwise a.b.c.d would equal aabb:ccdd::
} __attribute__((aligned(8)));

/** What the engine has done with a packet of a flow. */
struct verdict {
  __u32 veth;  // of the receiver
  __u32 generation;
  __u32 macs[3];  // destination and source, as in the frame
  __u16 network, mtu;  // the engine's number of the bridge domain; the longest IP packet, or 0
  __u16 from, to;  // the engine's numbers of both ports
  __u16 source_port, udp_port;  // of datagrams to another host, as in the packet; udp_port also of datagrams from there
  __u32 remote, local;  // the other host's address, and this host's. 0: both sandboxes are here
  __u32 vni, uplink;  // for flows to and from another host
  __u32 address[4];  // for services: what replaces the destination or the source
  __u32 new_macs[3];
  __u16 change;  // TO_MEMBER, FROM_MEMBER, or 0
  __u16 vip_network;  // differs from `network` for the routing mesh
  __u32 vip_generation;
  __u32 member;  // the engine's number of the member
  __u16 ttl;  // of datagrams to another host
  __u8 may_end;  // whether FIN and RST may pass
  __u8 is_reused;  // 0 in the table. `find` sets it for an entry with ANY_PORTS
  __u32 cookie;  // of the receiving host, if its second port can be used; otherwise 0
} __attribute__((aligned(8)));

struct flow {
  struct verdict verdict;
  __u64 checksum;  // of the key and the verdict
  __u64 renew_ns, until_ns;  // when the engine should judge the flow again, and when it has to
  __u64 asked_ns;  // when the engine last got a packet for that
  __u64 packets, bytes;  // payload only
  __u64 burst_ns, burst_packets;  // datagrams since then
  __u64 burst_answers;  // the receiver's packets until then
  __u64 busy_ns;  // until then, the engine forwards the flow's packets
};

struct network {
  __u32 generation;
  __u32 is_plain;
  __u32 complete;  // the generation in which the tables of outage.h have all of its stations, plus one
  __u32 vni, mtu;  // for those tables. mtu: the longest IP packet, or 0
  __u32 unused;
};

struct count {
  __u64 rx_packets, rx_bytes, tx_packets, tx_bytes;
};

/** The addon chooses the number of entries. */
SECTION("maps") struct map flows = {BPF_MAP_TYPE_LRU_HASH, sizeof(struct key), sizeof(struct flow), 0, 0};
SECTION("maps") struct map networks = {BPF_MAP_TYPE_ARRAY, 4, sizeof(struct network), 4096, BPF_F_MMAPABLE};
SECTION("maps") struct map counts = {BPF_MAP_TYPE_PERCPU_ARRAY, 4, sizeof(struct count), 4096, 0};
/** What services' members received and sent. */
SECTION("maps") struct map members = {BPF_MAP_TYPE_ARRAY, 4, sizeof(struct count), 8192, 0};
/** One number, which isn't 0 if `deliver` has to transmit frames. */
SECTION("maps") struct map transmits = {BPF_MAP_TYPE_ARRAY, 4, 4, 1, 0};

/** The ports of underlays count what their sockets send and receive. */
#define VXLAN_LENGTH 8
#define IPV4_TRANSPORT (ETH_HLEN + sizeof(struct iphdr))
#define IPV6_TRANSPORT (ETH_HLEN + sizeof(struct ipv6hdr))
#define IPV4_HEADERS (IPV4_TRANSPORT + sizeof(struct tcphdr))
#define IPV6_HEADERS (IPV6_TRANSPORT + sizeof(struct tcphdr))

/** The header of echo requests and replies, in both versions of ICMP. */
struct icmp {
  __u8 type, code;
  __u16 checksum, identifier, sequence;
};

/**
 * Reads the flow of the frame that begins at byte `at` of the packet, and its flags if it is TCP. Returns the length of its headers without
 * Ethernet's, or 0 if only the engine can handle the frame.
 */
INLINE __u32 read_flow(struct __sk_buff *skb, __u32 at, struct key *key, __u32 *flags) {
  // The kernel copies the beginning of the packet if it has to make more of it readable.
  __u32 wanted = at + (at == 0 && skb->protocol == NETWORK16(ETH_P_IP) ? IPV4_HEADERS : IPV6_HEADERS);
  if (wanted > skb->len) wanted = skb->len;
  if (skb->data_end - skb->data < wanted) pull(skb, wanted);
  void *data = (void *)(long)skb->data + at, *end = (void *)(long)skb->data_end;
  struct ethhdr *eth = data;
  if (data + ETH_HLEN + sizeof(struct iphdr) > end || skb->vlan_present) return 0;
  __u32 headers, length;
  if (eth->h_proto == NETWORK16(ETH_P_IP)) {
    struct iphdr *ip = data + ETH_HLEN;
    if (ip->version != 4 || ip->ihl != 5 || (ip->frag_off & NETWORK16(0x3fff))) return 0;
    length = NETWORK16(ip->tot_len);
    key->source[0] = ip->saddr;
    key->destination[0] = ip->daddr;
    key->protocol = ip->protocol;
    headers = sizeof(struct iphdr);
  } else if (eth->h_proto == NETWORK16(ETH_P_IPV6)) {
    struct ipv6hdr *ip = data + ETH_HLEN;
    if ((void *)(ip + 1) > end || ip->version != 6) return 0;
    length = NETWORK16(ip->payload_len) + sizeof(struct ipv6hdr);
    __builtin_memcpy(key->source, &ip->saddr, 16);
    __builtin_memcpy(key->destination, &ip->daddr, 16);
    key->protocol = ip->nexthdr;
    key->is_ipv6 = 1;
    headers = sizeof(struct ipv6hdr);
  } else {
    return 0;
  }
  if (length < headers || length > skb->len - at - ETH_HLEN) return 0;
  void *transport = data + ETH_HLEN + headers;
  if (transport + 8 > end) return 0;
  key->ports = *(__u32 *)transport;
  __u32 left = length - headers;
  if (key->protocol == IPPROTO_UDP) {
    __u32 datagram = NETWORK16(((struct udphdr *)transport)->len);
    return datagram < sizeof(struct udphdr) || datagram > left ? 0 : headers + sizeof(struct udphdr);
  }
  if (key->protocol == IPPROTO_ICMP || key->protocol == IPPROTO_ICMPV6) {
    const struct icmp *icmp = transport;
    key->protocol |= icmp->type << 8 | icmp->code << 16;
    key->ports = (__u32)icmp->identifier << 16 | icmp->identifier;
    return left < sizeof(*icmp) ? 0 : headers + sizeof(*icmp);
  }
  struct tcphdr *tcp = transport;
  if (key->protocol != IPPROTO_TCP || (void *)(tcp + 1) > end) return 0;
  *flags = ((const __u8 *)tcp)[13];
  return tcp->doff < 5 || tcp->doff * 4 > left ? 0 : headers + tcp->doff * 4;
}

INLINE int is_plain(__u32 number) {
  const struct network *network = lookup(&networks, &number);
  return network && network->is_plain;
}
