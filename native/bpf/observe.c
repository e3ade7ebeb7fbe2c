// Counts who talks to whom, for the sockets of all cgroups below one parent, and copies DNS answers to the daemon. Both programs only read
// the packet, and always let it pass.
//
// An entry is an edge (cgroup, direction, both addresses, protocol, server port) and not a connection, so the daemon's work doesn't grow
// with the traffic. A packet of a known edge usually costs one lookup, and a bare acknowledgement none. src/observe/mod.rs has the same
// structures.
#include "helpers.h"

#define PASS 1
#define DNS_PORT 53
/** Docker answers at 127.0.0.11, and Weft there and at the next address. */
#define RESOLVER 0x7f00000b
#define DNS_HEADER_BYTES 12
#define PRIVILEGED_PORTS 1024
#define EPHEMERAL_FIRST 32768
#define LEVELS_MAX 16
/** Of one cgroup, for each direction, and for public and private peers. So a torrent client's database is still recorded. */
#define EDGES_MAX 512
/** Further peers share an edge for each port. After this many of those, they share one for all ports. */
#define SHARED_MAX 64
/** Beyond the limit, this many new peers after each DNS answer still get an edge. The one that was looked up is usually the first. */
#define AFTER_ANSWER 4
#define AFTER_ANSWERS_MAX 64
/** From here on, answers grant nothing, and the container's own addresses share an edge too. It may send from any. */
#define ALL_MAX 1024
#define SHORT_ANSWER_BYTES 240
#define ANSWER_BYTES 1232
/** One cgroup's share of the ring between two readings. */
#define ANSWERS_BYTES_MAX (128 << 10)

static __u64 (*const ancestor)(const struct __sk_buff *skb, int level) = (void *)BPF_FUNC_skb_ancestor_cgroup_id;
static void *(*const reserve)(const void *ring, __u64 bytes, __u64 flags) = (void *)BPF_FUNC_ringbuf_reserve;
static void (*const submit)(void *record, __u64 flags) = (void *)BPF_FUNC_ringbuf_submit;
static __u64 (*const cookie_of)(struct __sk_buff *skb) = (void *)BPF_FUNC_get_socket_cookie;
static struct bpf_sock *(*const full_socket)(struct bpf_sock *socket) = (void *)BPF_FUNC_sk_fullsock;
static struct bpf_tcp_sock *(*const tcp_socket)(struct bpf_sock *socket) = (void *)BPF_FUNC_tcp_sock;
static struct bpf_sock *(*const find_tcp)(struct __sk_buff *skb, struct bpf_sock_tuple *tuple, __u32 bytes, __u64 namespace,
                                          __u64 flags) = (void *)BPF_FUNC_sk_lookup_tcp;

struct edge {
  __u64 cgroup;
  /** IPv4 addresses are mapped into IPv6. Zero for peers beyond the limit. */
  __u32 peer[4];
  /** The container's address, which tells whether the packets go through a tunnel. */
  __u32 local[4];
  __u16 port;
  __u8 protocol, is_inbound;
  /** Only set for peers beyond the limit. */
  __u32 is_private;
};

struct counts {
  __u64 sent, received;
  /** First SYNs, connections that were accepted or found open, and resets in answer to a SYN. */
  __u32 attempts, connections, resets;
  /** The index in `edges` of its group. */
  __u16 share;
  /** The container's port in the first packet. */
  __u16 local_port;
};

/** A cgroup is recorded until the daemon marks it as ignored, so a container is seen from its first packet. */
struct group {
  __u32 is_ignored, reading, answer_bytes, edges[4];
  /** How many more peers get an edge because of the latest DNS answer, and how many have since the last reading. */
  __u32 granted, after_answers;
};

struct state {
  __u64 parent;
  /** The depth of the parent's children. The daemon can't know it if it is in a cgroup namespace. */
  __u32 level;
  /** The daemon counts its readings here. */
  __u32 reading;
  /** Packets that weren't counted because a table was full. */
  __u64 missed;
};

struct answer {
  __u64 cgroup;
  __u32 length;
  __u8 is_stream, is_local, is_resolver, unused;
  __u8 bytes[];
};

/** The ends of a connection as its client sends them, after NAT. */
struct translation {
  __u32 peer[4], local[4], port;
};

struct map edges SECTION("maps") = {BPF_MAP_TYPE_HASH, sizeof(struct edge), sizeof(struct counts), 65536, BPF_F_NO_PREALLOC};
struct map groups SECTION("maps") = {BPF_MAP_TYPE_HASH, sizeof(__u64), sizeof(struct group), 16384, BPF_F_NO_PREALLOC};
struct map states SECTION("maps") = {BPF_MAP_TYPE_ARRAY, sizeof(__u32), sizeof(struct state), 1, BPF_F_MMAPABLE};
/** By the cookies of sockets. */
struct map translations SECTION("maps") = {BPF_MAP_TYPE_LRU_HASH, sizeof(__u64), sizeof(struct translation), 4096, 0};
struct map answers SECTION("maps") = {BPF_MAP_TYPE_RINGBUF, 0, 0, 1 << 20, 0};

struct seen {
  __u32 payload_at;
  __u16 here, there;
  __u8 flags;
};

INLINE int is_ipv4(const __u32 *address) {
  return (address[0] | address[1]) == 0 && address[2] == NETWORK32(0xffff);
}

INLINE int is_loopback(const __u32 *address) {
  return is_ipv4(address) ? (address[3] & NETWORK32(0xff000000)) == NETWORK32(0x7f000000) : (address[0] | address[1] | address[2]) == 0;
}

INLINE int is_private(const __u32 *address) {
  if (!is_ipv4(address)) return NETWORK32(address[0]) >> 24 >= 0xfc;
  const __u32 ip = NETWORK32(address[3]);
  return ip >> 24 == 10 || ip >> 20 == 0xac1 || ip >> 16 == 0xc0a8 || ip >> 22 == 0x191 || ip >> 16 == 0xa9fe || ip >> 28 >= 14;
}

/** Reports whether the packet has the headers that it announces. */
INLINE int parse(struct __sk_buff *skb, const int received, struct edge *key, struct seen *seen) {
  union {
    __u8 bytes[60];
    __u16 halves[30];
    __u32 words[15];
  } head;
  __u32 at;
  // The usual case takes one copy.
  const int has_all = skb->protocol == NETWORK16(ETH_P_IP) && copy(skb, 0, &head, 40) == 0 && head.bytes[0] == 0x45;
  if (!has_all && copy(skb, 0, &head, 20)) return 0;
  if (head.bytes[0] >> 4 == 4) {
    at = (head.bytes[0] & 15) * 4;
    key->protocol = head.bytes[9];
    key->peer[2] = key->local[2] = NETWORK32(0xffff);
    key->peer[3] = head.words[received ? 3 : 4];
    key->local[3] = head.words[received ? 4 : 3];
  } else {
    if (copy(skb, 0, &head, 40)) return 0;
    at = 40;
    key->protocol = head.bytes[6];
    __builtin_memcpy(key->peer, &head.words[received ? 2 : 6], 16);
    __builtin_memcpy(key->local, &head.words[received ? 6 : 2], 16);
  }
  seen->payload_at = at;
  if (key->protocol == IPPROTO_TCP) {
    if (!has_all && copy(skb, at, &head.bytes[20], 14)) return 0;
    seen->flags = head.bytes[33];
    seen->payload_at += (head.bytes[32] >> 4) * 4;
  } else if (key->protocol == IPPROTO_UDP || key->protocol == IPPROTO_SCTP) {
    if (!has_all && copy(skb, at, &head.bytes[20], 8)) return 0;
    seen->payload_at += 8;
  } else
    return 1;
  seen->here = NETWORK16(head.halves[received ? 11 : 10]);
  seen->there = NETWORK16(head.halves[received ? 10 : 11]);
  return 1;
}

/** The child of the parent that the socket belongs to. A container may have cgroups of its own below that. */
INLINE __u64 cgroup_of(struct __sk_buff *skb, struct state *state) {
  if (state->level == 0) {
    int level = 0;
#pragma nounroll
    while (level < LEVELS_MAX && ancestor(skb, level) != state->parent) level++;
    if (level == LEVELS_MAX) return 0;
    state->level = level + 1;
  }
  return ancestor(skb, state->level);
}

/** Null: the cgroup isn't recorded. */
INLINE struct group *group_of(const __u64 *cgroup, struct state *state) {
  struct group *group = lookup(&groups, cgroup);
  if (!group) {
    const struct group fresh = {};
    update(&groups, cgroup, &fresh, BPF_NOEXIST);
    if (!(group = lookup(&groups, cgroup))) __sync_fetch_and_add(&state->missed, 1);
  }
  return group && !group->is_ignored ? group : 0;
}

/** `room` must be a constant. */
INLINE void copy_answer(struct __sk_buff *skb, const struct edge *key, __u32 at, __u64 length, const __u32 room) {
  struct answer *answer = reserve(&answers, sizeof(struct answer) + room, 0);
  if (!answer) return;
  // Linux 5.10's verifier only follows a bound that is checked on this very register, and the compiler would merge both checks.
  asm volatile("if %0 <= %1 goto +1\n%0 = %1\nif %0 >= 1 goto +1\n%0 = 1" : "+r"(length) : "i"(room));
  answer->cgroup = key->cgroup;
  answer->is_stream = key->protocol == IPPROTO_TCP;
  answer->is_local = is_loopback(key->peer);
  answer->is_resolver = is_ipv4(key->peer) && (key->peer[3] == NETWORK32(RESOLVER) || key->peer[3] == NETWORK32(RESOLVER + 1));
  answer->length = copy(skb, at, answer->bytes, length) ? 0 : length;
  submit(answer, BPF_RB_NO_WAKEUP);
}

INLINE void pass_answer(struct __sk_buff *skb, const struct edge *key, __u32 at, struct state *state) {
  __u16 records = 0;
  if (key->protocol == IPPROTO_UDP && (copy(skb, at + 6, &records, 2) || records == 0)) return;
  struct group *group = group_of(&key->cgroup, state);
  if (!group) return;
  if (group->reading != state->reading) {
    group->reading = state->reading;
    group->answer_bytes = group->after_answers = 0;
  }
  group->granted = group->after_answers < AFTER_ANSWERS_MAX ? AFTER_ANSWER : 0;
  if (group->answer_bytes >= ANSWERS_BYTES_MAX) return;
  const __u32 length = skb->len - at;
  __sync_fetch_and_add(&group->answer_bytes, length <= SHORT_ANSWER_BYTES ? SHORT_ANSWER_BYTES : ANSWER_BYTES);
  if (length <= SHORT_ANSWER_BYTES)
    copy_answer(skb, key, at, length, SHORT_ANSWER_BYTES);
  else
    copy_answer(skb, key, at, length, ANSWER_BYTES);
}

INLINE struct counts *find(struct edge *key, const struct seen *seen, int is_inbound) {
  key->is_inbound = is_inbound;
  key->port = is_inbound ? seen->here : seen->there;
  return lookup(&edges, key);
}

INLINE int has_listener(struct __sk_buff *skb, const struct edge *key, const struct seen *seen) {
  struct bpf_sock_tuple tuple = {};
  struct bpf_sock *socket;
  if (is_ipv4(key->local)) {
    tuple.ipv4.daddr = key->local[3];
    tuple.ipv4.dport = NETWORK16(seen->here);
    socket = find_tcp(skb, &tuple, sizeof tuple.ipv4, BPF_F_CURRENT_NETNS, 0);
  } else {
    __builtin_memcpy(tuple.ipv6.daddr, key->local, 16);
    tuple.ipv6.dport = NETWORK16(seen->here);
    socket = find_tcp(skb, &tuple, sizeof tuple.ipv6, BPF_F_CURRENT_NETNS, 0);
  }
  if (!socket) return 0;
  release_socket(socket);
  return 1;
}

/** For a packet that isn't a SYN and has no edge: its connection is older than the programs, or was idle for long. */
INLINE int is_server(struct __sk_buff *skb, const int received, const struct edge *key, const struct seen *seen) {
  if (key->protocol == IPPROTO_TCP) {
    const int is_above_clients = seen->here >= PRIVILEGED_PORTS && seen->here < EPHEMERAL_FIRST && seen->there >= EPHEMERAL_FIRST;
    return is_above_clients || has_listener(skb, key, seen);
  }
  const int is_low = seen->here < PRIVILEGED_PORTS;
  return is_low == (seen->there < PRIVILEGED_PORTS) ? received : is_low;
}

/** `is_open`: no SYN will be counted for the packet's connection. */
INLINE struct counts *add(struct edge *key, const struct seen *seen, struct group *group, int is_open) {
  const __u32 is_inside = is_private(key->peer);
  struct counts first = {.connections = is_open, .share = (key->is_inbound ? 2 : 0) + (is_inside ? 1 : 0)};
  first.local_port = seen->here;
  __u64 share = first.share;
  asm volatile("" : "+r"(share));
  __u32 *used = &group->edges[share & 3];
  const int is_granted = !key->is_inbound && (int)group->granted > 0 && *used < ALL_MAX;
  if (*used >= EDGES_MAX && is_granted) {
    group->granted--;
    group->after_answers++;
  } else if (*used >= EDGES_MAX) {
    key->peer[0] = key->peer[1] = key->peer[2] = key->peer[3] = 0;
    key->is_private = is_inside;
    struct counts *shared = lookup(&edges, key);
    if (shared) return shared;
    if (*used >= EDGES_MAX + SHARED_MAX) key->port = key->protocol = 0;
    if (*used >= ALL_MAX) key->local[0] = key->local[1] = key->local[2] = key->local[3] = 0;
  }
  if (update(&edges, key, &first, BPF_NOEXIST) == 0) __sync_fetch_and_add(used, 1);
  return lookup(&edges, key);
}

INLINE int is_repeated(struct __sk_buff *skb) {
  struct bpf_sock *socket = skb->sk;
  if (!socket || !(socket = full_socket(socket))) return 0;
  const struct bpf_tcp_sock *tcp = tcp_socket(socket);
  return tcp && tcp->total_retrans > 0;
}

INLINE int is_connecting(struct __sk_buff *skb) {
  const struct bpf_sock *socket = skb->sk;
  return socket && socket->state == BPF_TCP_SYN_SENT;
}

/**
 * The host's NAT leads calls to its own addresses on to published ports. The programs see what a socket sends after NAT, and what it
 * receives after NAT was undone. So the SYN's ends are kept for the replies.
 */
INLINE void note_translation(struct __sk_buff *skb, const struct edge *key, const struct seen *seen) {
  const struct bpf_sock *socket = skb->sk;
  if (!socket) return;
  __u32 called_ipv4 = socket->dst_ip4, called_ipv6 = socket->dst_ip6[3];
  // The verifier refuses a load from a computed offset, into which the compiler would merge both.
  asm volatile("" : "+r"(called_ipv4), "+r"(called_ipv6));
  if (key->peer[3] == (is_ipv4(key->peer) ? called_ipv4 : called_ipv6)) return;
  struct translation sent = {.port = seen->there};
  __builtin_memcpy(sent.peer, key->peer, 16);
  __builtin_memcpy(sent.local, key->local, 16);
  const __u64 cookie = cookie_of(skb);
  update(&translations, &cookie, &sent, BPF_ANY);
}

INLINE void translate_reply(struct __sk_buff *skb, struct edge *key, struct seen *seen) {
  const int is_from_itself = key->peer[3] == key->local[3];
  if (!is_from_itself && !is_loopback(key->peer)) return;
  const __u64 cookie = cookie_of(skb);
  const struct translation *sent = lookup(&translations, &cookie);
  if (!sent) return;
  __builtin_memcpy(key->peer, sent->peer, 16);
  __builtin_memcpy(key->local, sent->local, 16);
  seen->there = sent->port;
}

INLINE void observe(struct __sk_buff *skb, const int received) {
  struct edge key = {};
  struct seen seen = {};
  if (!parse(skb, received, &key, &seen)) return;
  const __u32 bytes = skb->len > seen.payload_at ? skb->len - seen.payload_at : 0;
  const int is_call = (seen.flags & (SYN | ACK)) == SYN;
  const int is_reply = received && !is_call && (seen.flags & (SYN | RST)) && is_connecting(skb);
  if (key.protocol == IPPROTO_TCP && bytes == 0 && !is_call && !is_reply) return;
  const int is_answer = received && seen.there == DNS_PORT && bytes >= DNS_HEADER_BYTES;
  if (key.protocol == IPPROTO_TCP && received && !is_call) translate_reply(skb, &key, &seen);
  const int is_local = is_loopback(key.peer);
  if (is_local && !is_answer) return;

  const __u32 zero = 0;
  struct state *state = lookup(&states, &zero);
  if (!state || !(key.cgroup = cgroup_of(skb, state))) return;
  if (is_answer) pass_answer(skb, &key, seen.payload_at, state);
  if (is_local) return;
  if (is_call && !received) note_translation(skb, &key, &seen);

  // The server usually has the lower port, so that edge is tried first.
  const int is_known = is_call || is_reply;
  const int is_inbound = is_known ? is_call && received : seen.here < seen.there;
  struct counts *counts = find(&key, &seen, is_inbound);
  if (!counts && !is_known) counts = find(&key, &seen, !is_inbound);
  if (!counts) {
    // Neither a broadcast nor what a raw socket overhears was sent to this container in particular.
    if (received && (seen.here == 0 || skb->pkt_type == PACKET_BROADCAST || skb->pkt_type == PACKET_MULTICAST)) return;
    struct group *group = group_of(&key.cgroup, state);
    if (!group) return;
    key.is_inbound = is_known ? is_inbound : is_server(skb, received, &key, &seen);
    key.port = key.is_inbound ? seen.here : seen.there;
    if (!(counts = add(&key, &seen, group, !is_known))) {
      __sync_fetch_and_add(&state->missed, 1);
      return;
    }
  }
  if (bytes > 0) __sync_fetch_and_add(received ? &counts->received : &counts->sent, bytes);
  if (is_reply && (seen.flags & RST)) __sync_fetch_and_add(&counts->resets, 1);
  // A SYN only gets here if a socket listens.
  else if (is_reply || (is_call && received))
    __sync_fetch_and_add(&counts->connections, 1);
  else if (is_call && !is_repeated(skb))
    __sync_fetch_and_add(&counts->attempts, 1);
}

SECTION("cgroup/received") int on_received(struct __sk_buff *skb) {
  observe(skb, 1);
  return PASS;
}

SECTION("cgroup/sent") int on_sent(struct __sk_buff *skb) {
  observe(skb, 0);
  return PASS;
}
