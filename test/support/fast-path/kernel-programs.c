// Lets the program of native/bpf/forward.c run as WebAssembly, where a test plays the kernel (kernel-programs.ts).
#include <linux/bpf.h>

// Functions of the test.
extern long map_lookup(const void *map, const void *key);
extern long map_update(const void *map, const void *key, const void *value, __u64 flags);
extern __u64 time_ns(void);
extern long redirect(__u32 interface, __u64 flags);
extern long redirect_peer(__u32 veth, __u64 flags);

/** The kernel has the whole frame, and the program sees what it asked for. */
static long pull_data(struct __sk_buff *skb, __u32 length) {
  skb->data_end = skb->data + length;
  return 0;
}

// Calls for flows to other hosts. This kernel refuses them, as the real one refuses to add headers to a tunnelled frame.
static long redirect_neigh(__u32 interface, void *next, int bytes, __u64 flags) {
  return (long)(interface + (__u32)next + bytes + flags);
}
static long adjust_room(struct __sk_buff *skb, __s32 bytes, __u32 mode, __u64 flags) {
  return (long)(skb->len + bytes + mode + flags);
}
static long change_proto(struct __sk_buff *skb, __u16 protocol, __u64 flags) {
  return (long)(skb->len + protocol + flags);
}

// Only the program for uplinks calls these.
#define BPF_FUNC_sk_lookup_udp 0
#define BPF_FUNC_sk_release 0

static long change_packet_type(struct __sk_buff *skb, __u32 type) {
  skb->pkt_type = type;
  return 0;
}

static int is_unfinished;

static long store_bytes(struct __sk_buff *skb, __u32 at, const void *from, __u32 bytes, __u64 flags) {
  (void)flags;
  for (__u32 i = 0; i < bytes; i++) ((__u8 *)(long)skb->data)[at + i] = ((const __u8 *)from)[i];
  return 0;
}

// Checksums, by RFC 1624. The kernel's own functions do the same, and fast-path.test.ts runs them, too.
static __u16 folded(__u64 sum) {
  while (sum >> 16) sum = (sum & 0xffff) + (sum >> 16);
  return (__u16)sum;
}
static __s64 csum_diff(const __u32 *from, __u32 from_bytes, const __u32 *to, __u32 to_bytes, __u32 seed) {
  __u64 sum = seed;
  for (__u32 i = 0; i < from_bytes / 4; i++) sum += ~from[i];
  for (__u32 i = 0; i < to_bytes / 4; i++) sum += to[i];
  return folded(sum);
}
static long replace(struct __sk_buff *skb, __u32 at, __u64 change, int is_sum) {
  __u16 *field = (void *)(long)(skb->data + at);
  *field = is_sum ? folded(*field + change) : ~folded((__u16) ~*field + change);
  return 0;
}
static long l3_csum_replace(struct __sk_buff *skb, __u32 at, __u64 from, __u64 to, __u64 flags) {
  return from | flags ? -1 : replace(skb, at, to, 0);
}
static long l4_csum_replace(struct __sk_buff *skb, __u32 at, __u64 from, __u64 to, __u64 flags) {
  if (from || !(flags & BPF_F_PSEUDO_HDR)) return -1;
  __u16 *field = (void *)(long)(skb->data + at);
  if ((flags & BPF_F_MARK_MANGLED_0) && !*field) return 0;
  replace(skb, at, to, is_unfinished);
  if ((flags & BPF_F_MARK_MANGLED_0) && !*field) *field = 0xffff;
  return 0;
}
static long load_bytes(const struct __sk_buff *skb, __u32 at, void *to, __u32 bytes) {
  for (__u32 i = 0; i < bytes; i++) ((__u8 *)to)[i] = ((const __u8 *)(long)skb->data)[at + i];
  return 0;
}

#define BPF_FUNC_redirect_neigh redirect_neigh
#define BPF_FUNC_skb_adjust_room adjust_room
#define BPF_FUNC_skb_change_proto change_proto
#define BPF_FUNC_skb_change_type change_packet_type
#define BPF_FUNC_skb_store_bytes store_bytes
#define BPF_FUNC_skb_load_bytes load_bytes
#define BPF_FUNC_csum_diff csum_diff
#define BPF_FUNC_l3_csum_replace l3_csum_replace
#define BPF_FUNC_l4_csum_replace l4_csum_replace
#define BPF_FUNC_map_lookup_elem map_lookup
#define BPF_FUNC_map_update_elem map_update
#define BPF_FUNC_ktime_get_ns time_ns
#define BPF_FUNC_skb_pull_data pull_data
#define BPF_FUNC_redirect redirect
#define BPF_FUNC_redirect_peer redirect_peer
#include "../../../native/bpf/forward.c"

static struct __sk_buff frame;

/** `visible`: how many bytes the program sees before it asks for more. `unfinished`: the transport checksum is. */
static int run(__u32 data, __u32 length, __u32 visible, __u32 interface, __u32 has_tag, __u32 segment, __u32 unfinished) {
  is_unfinished = unfinished;
  frame.data = data;
  frame.data_end = data + visible;
  frame.len = length;
  frame.ifindex = interface;
  frame.vlan_present = has_tag;
  frame.protocol = *(__u16 *)(long)(data + 12);
  frame.gso_size = segment;
  return cable(&frame);
}

/** Object files export nothing, but the table of functions has those whose address is taken. */
int (*volatile entry)(__u32, __u32, __u32, __u32, __u32, __u32, __u32) = run;
