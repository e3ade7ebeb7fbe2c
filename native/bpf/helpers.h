// What all programs share: the kernel's headers and helpers, and how a map is defined.
#pragma once
#include <linux/bpf.h>
#include <linux/errno.h>
#include <linux/if_ether.h>
#include <linux/if_packet.h>
#include <linux/in.h>
#include <linux/ip.h>
#include <linux/ipv6.h>
#include <linux/pkt_cls.h>
#include <linux/tcp.h>
#include <linux/udp.h>

#define offsetof(type, member) __builtin_offsetof(type, member)
#define SECTION(name) __attribute__((section(name), used))
#define INLINE static inline __attribute__((always_inline))
#if __BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__
#define NETWORK16(x) __builtin_bswap16(x)
#define NETWORK32(x) __builtin_bswap32(x)
#else
#define NETWORK16(x) (x)
#define NETWORK32(x) (x)
#endif

// Helpers of the kernel, by their numbers in linux/bpf.h.
static void *(*const lookup)(const void *map, const void *key) = (void *)BPF_FUNC_map_lookup_elem;
static long (*const update)(const void *map, const void *key, const void *value, __u64 flags) = (void *)BPF_FUNC_map_update_elem;
static __u64 (*const now_ns)(void) = (void *)BPF_FUNC_ktime_get_ns;
static long (*const pull)(struct __sk_buff *skb, __u32 length) = (void *)BPF_FUNC_skb_pull_data;
static long (*const send_out)(__u32 interface, __u64 flags) = (void *)BPF_FUNC_redirect;
static long (*const send_in)(__u32 veth, __u64 flags) = (void *)BPF_FUNC_redirect_peer;
static long (*const send_routed)(__u32 interface, void *next, int bytes, __u64 flags) = (void *)BPF_FUNC_redirect_neigh;
static long (*const make_room)(struct __sk_buff *skb, __s32 bytes, __u32 mode, __u64 flags) = (void *)BPF_FUNC_skb_adjust_room;
static long (*const change_protocol)(struct __sk_buff *skb, __u16 protocol, __u64 flags) = (void *)BPF_FUNC_skb_change_proto;
static long (*const change_type)(struct __sk_buff *skb, __u32 type) = (void *)BPF_FUNC_skb_change_type;
static long (*const write)(struct __sk_buff *skb, __u32 at, const void *from, __u32 bytes, __u64 flags) = (void *)BPF_FUNC_skb_store_bytes;
static __s64 (*const difference)(const void *from, __u32 from_bytes, const void *to, __u32 to_bytes,
                                 __u32 seed) = (void *)BPF_FUNC_csum_diff;
static long (*const replace_l3)(struct __sk_buff *skb, __u32 at, __u64 from, __u64 to, __u64 flags) = (void *)BPF_FUNC_l3_csum_replace;
static long (*const replace_l4)(struct __sk_buff *skb, __u32 at, __u64 from, __u64 to, __u64 flags) = (void *)BPF_FUNC_l4_csum_replace;
static long (*const copy)(const struct __sk_buff *skb, __u32 at, void *to, __u32 bytes) = (void *)BPF_FUNC_skb_load_bytes;
static struct bpf_sock *(*const find_socket)(struct __sk_buff *skb, struct bpf_sock_tuple *tuple, __u32 bytes, __u64 namespace,
                                             __u64 flags) = (void *)BPF_FUNC_sk_lookup_udp;
static struct bpf_sock *(*const find_tcp_socket)(struct __sk_buff *skb, struct bpf_sock_tuple *tuple, __u32 bytes, __u64 namespace,
                                                 __u64 flags) = (void *)BPF_FUNC_sk_lookup_tcp;
static long (*const release_socket)(void *socket) = (void *)BPF_FUNC_sk_release;

// The addon creates the maps from these definitions (src/fast_path/object.rs), and src/fast_path/tables.rs has the same structures.
struct map {
  __u32 type, key_bytes, value_bytes, entries, flags;
};

/** Flags of TCP. */
#define FIN 0x01
#define SYN 0x02
#define RST 0x04
#define ACK 0x10
