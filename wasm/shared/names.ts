// What the numbers of nodes, counters and drop reasons mean. Only the host reads this file; in each table a row stands at the place of
// its number (nodes.ts, counters.ts). test/unit/wasm/graph.test.ts compares all of it with the engine's sources, and the tables of
// Parts of docs/engine.md are generated from it.

/**
 * The graph. Each node has a name, which is also its file's name, and the nodes that it sends packets to. Nodes at both ends also name what
 * is outside.
 */
export const NODE_ROWS: readonly { name: string; outside?: string; next: readonly string[] }[] = [
  { name: "tap-input", outside: "TAPs", next: ["ethernet-input"] },
  { name: "underlay-input", outside: "VXLAN", next: ["vxlan-decap"] },
  { name: "vxlan-decap", next: ["ethernet-input"] },
  { name: "ethernet-input", next: ["policy", "machine-service"] },
  { name: "policy", next: ["l2-learn", "port-output"] },
  { name: "l2-learn", next: ["l2-forward", "lb", "neighbor-proxy", "firewall"] },
  { name: "neighbor-proxy", next: ["l2-forward", "lb", "firewall", "port-output"] },
  { name: "l2-forward", next: ["gro", "vxlan-encap", "packet-output", "flood-queue"] },
  { name: "l2-flood", next: ["port-output", "vxlan-encap", "packet-output"] },
  { name: "gro", outside: "TAPs", next: ["port-output", "vxlan-encap"] },
  { name: "port-output", outside: "TAPs", next: [] },
  { name: "vxlan-encap", next: ["underlay-output", "esp-encrypt", "port-output"] },
  { name: "underlay-output", outside: "VXLAN", next: [] },
  { name: "esp-encrypt", outside: "ESP", next: [] },
  { name: "esp-decrypt", outside: "ESP", next: ["vxlan-decap", "esp-relay"] },
  { name: "packet-input", outside: "macvlan parents", next: ["ethernet-input"] },
  { name: "packet-output", outside: "macvlan parents", next: [] },
  { name: "path-mtu", outside: "ICMP errors", next: [] },
  { name: "flood-queue", next: ["l2-flood"] },
  { name: "lb", next: ["l2-forward", "port-output", "vxlan-encap"] },
  { name: "machine-service", next: ["policy", "gro", "port-output"] },
  { name: "firewall", next: ["lb", "l2-forward", "port-output", "vxlan-encap"] },
  { name: "esp-relay", outside: "ESP", next: [] },
];
export const NODE_NAMES = NODE_ROWS.map((row) => row.name);

export const COUNTER_ROWS: readonly { name: string; text: string }[] = [
  { name: "rx", text: "packets received: frames from TAPs, datagrams from the underlay, and whole frames. A super-frame is one packet" },
  { name: "tx", text: "packets handed to the kernel" },
  { name: "cloned", text: "copies made for floods, and the parts of super-frames that `weft fault` has split" },
  { name: "originated", text: "packets that the engine created: ARP and NDP replies, ICMP errors, SYNs for another member" },
  { name: "batches", text: "calls of `run`" },
  { name: "fdb-learned", text: "MAC addresses learned" },
  { name: "fdb-moved", text: "learned addresses that moved to another port or VTEP" },
  { name: "fdb-aged", text: "learned addresses that aged out" },
  { name: "fdb-refused", text: "addresses not learned, because the network's share or the table is full" },
  { name: "flooded", text: "frames sent to all members of their network" },
  { name: "proxied", text: "ARP requests and neighbour solicitations answered here" },
  { name: "mss-clamped", text: "TCP SYNs whose MSS was lowered" },
  { name: "icmp-too-big", text: "ICMP \"packet too big\" messages sent" },
  { name: "gso-segmented", text: "super-frames segmented for the wire" },
  { name: "gso-segments", text: "segments produced from them" },
  { name: "gro-coalesced", text: "segments merged into super-frames" },
  { name: "captured", text: "frames copied for a capture" },
  { name: "capture-lost", text: "copies (never packets) lost because the capture ring was full" },
  { name: "trace-lost", text: "trace lines overwritten before they were read" },
  { name: "multicast", text: "multicast frames received" },
  { name: "flow-begun", text: "flows to a VIP that were assigned to a member" },
  { name: "flow-evicted", text: "open flows to VIPs that were evicted because their part of the table was full" },
  { name: "handed-over", text: "datagrams that a worker passed to the first worker, the only one that can handle their network" },
  { name: "whole-frames", text: "super-frames sent unsegmented to another Weft host" },
  { name: "relayed", text: "ESP datagrams relayed between two hosts that can't reach each other" },
];
export const COUNTER_NAMES = COUNTER_ROWS.map((row) => row.name);

/**
 * Each drop reason: its name, the nodes that drop for it, and what happened. Reasons without a node are counted after the graph, when the
 * kernel refused to send or the engine trapped.
 */
export const DROP_ROWS: readonly { name: string; nodes: readonly string[]; text: string }[] = [
  { name: "runt", nodes: ["tap-input", "packet-input", "ethernet-input"], text: "shorter than an Ethernet header" },
  { name: "giant", nodes: ["tap-input", "packet-input"], text: "longer than the largest frame that a port accepts" },
  {
    name: "truncated",
    nodes: ["tap-input", "packet-input", "underlay-input", "esp-decrypt", "path-mtu"],
    text: "too long for the receive buffer",
  },
  { name: "vnet-header", nodes: ["tap-input", "packet-input"], text: "the virtio-net header doesn't match the frame" },
  {
    name: "bad-gso",
    nodes: ["tap-input", "packet-input", "ethernet-input", "underlay-output", "esp-encrypt"],
    text: "invalid GSO type or segment size",
  },
  { name: "source-multicast", nodes: ["ethernet-input"], text: "the source MAC is a multicast address" },
  { name: "source-zero", nodes: ["ethernet-input"], text: "the source MAC is all zeros" },
  { name: "port-unknown", nodes: ["tap-input"], text: "received on a port that the engine doesn't have" },
  {
    name: "port-down",
    nodes: ["l2-forward", "packet-output", "flood-queue", "machine-service"],
    text: "the destination port is down, or the port that sent it was removed",
  },
  {
    name: "static-moved",
    nodes: ["l2-learn"],
    text: "the source MAC is pinned to another port: spoofed, or moved without Weft's knowledge",
  },
  { name: "hairpin", nodes: ["l2-forward"], text: "the destination is on the port that the frame came from" },
  {
    name: "isolated",
    nodes: ["l2-forward"],
    text: "both ports are isolated (inter-container communication is off), and no link allows this traffic",
  },
  { name: "split-horizon", nodes: ["l2-forward"], text: "from one VTEP to another: the sender reaches that host directly" },
  { name: "no-members", nodes: ["l2-flood"], text: "flooded in a network that has no other members" },
  {
    name: "reserved-multicast",
    nodes: ["ethernet-input"],
    text: "to a MAC that bridges must not forward (802.1D 01:80:c2:00:00:0x)",
  },
  { name: "vxlan-short", nodes: ["vxlan-decap"], text: "too short for the VXLAN and Ethernet headers" },
  {
    name: "vxlan-flags",
    nodes: ["vxlan-decap"],
    text: "VXLAN without a valid VNI (RFC 7348 section 5): expected while a host joins a cluster or runs `weft doctor`",
  },
  { name: "vni-unknown", nodes: ["vxlan-decap", "vxlan-encap"], text: "VXLAN with a VNI that no network here uses" },
  {
    name: "vtep-unknown",
    nodes: ["vxlan-decap", "l2-forward", "vxlan-encap"],
    text: "VXLAN from or to an address that isn't a VTEP of the network",
  },
  { name: "vxlan-nested", nodes: ["vxlan-decap", "vxlan-encap"], text: "VXLAN inside VXLAN on the same underlay port" },
  {
    name: "mtu-exceeded",
    nodes: ["policy", "vxlan-encap", "lb", "gro", "port-output"],
    text: "exceeds the MTU of the network, path or virtual machine; the sender gets an ICMP error if possible",
  },
  { name: "bad-checksum", nodes: [], text: "never counted: the receiver verifies checksums" },
  {
    name: "tx-ring-full",
    nodes: ["gro", "port-output", "packet-output", "underlay-output", "esp-encrypt", "esp-relay"],
    text: "the transmit ring was full",
  },
  {
    name: "proxy-consumed",
    nodes: ["neighbor-proxy"],
    text: "an ARP request or neighbour solicitation that Weft answered itself: expected",
  },
  {
    name: "send-refused",
    nodes: [],
    text: "the kernel refused to send it: the interface is down or gone, its MTU is too small, or there is no route to the VTEP",
  },
  { name: "send-queue-full", nodes: [], text: "the kernel's queue for the port was full" },
  { name: "engine-trap", nodes: [], text: "lost with its batch when the engine trapped and was replaced" },
  { name: "no-underlay", nodes: ["vxlan-encap", "esp-encrypt", "esp-relay"], text: "to a VTEP, but no underlay port is open" },
  { name: "malformed-ip", nodes: ["ethernet-input"], text: "the lengths in the IP header don't match the frame" },
  {
    name: "engine-full",
    nodes: ["underlay-input", "esp-decrypt", "gro", "port-output", "packet-output", "underlay-output", "esp-encrypt"],
    text: "the engine ran out of packet descriptors or header slots",
  },
  {
    name: "esp-no-sa",
    nodes: ["esp-encrypt", "esp-relay"],
    text: "to a VTEP of an encrypted network, but there is no outbound key",
  },
  {
    name: "esp-exhausted",
    nodes: ["esp-encrypt"],
    text: "the key has reached its packet or byte limit, and the next isn't ready",
  },
  { name: "esp-plaintext", nodes: ["vxlan-decap"], text: "plaintext VXLAN with the VNI of an encrypted network" },
  { name: "esp-unexpected", nodes: ["vxlan-decap"], text: "VXLAN inside ESP with the VNI of an unencrypted network" },
  { name: "esp-short", nodes: ["esp-decrypt"], text: "too short for ESP with its IV and ICV" },
  {
    name: "esp-unknown-spi",
    nodes: ["esp-decrypt"],
    text: "ESP with an SPI that matches no local key or relayed pair",
  },
  {
    name: "esp-replayed",
    nodes: ["esp-decrypt"],
    text: "ESP with a repeated sequence number: replayed, or duplicated by the underlay",
  },
  { name: "esp-late", nodes: ["esp-decrypt"], text: "ESP older than the replay window" },
  { name: "esp-forged", nodes: ["esp-decrypt"], text: "ESP with a wrong ICV: corrupted, forged, or encrypted with another key" },
  { name: "esp-malformed", nodes: ["esp-decrypt"], text: "authentic ESP whose padding, length or next header violates RFC 4303" },
  { name: "esp-selector", nodes: ["esp-decrypt"], text: "authentic ESP that carries something other than VXLAN for this tunnel" },
  { name: "esp-keepalive", nodes: ["esp-decrypt"], text: "a NAT keepalive (RFC 3948 section 2.3): expected" },
  { name: "esp-not-esp", nodes: ["esp-decrypt"], text: "IKE or another protocol on ESP's UDP port" },
  { name: "esp-dummy", nodes: ["esp-decrypt"], text: "an ESP dummy packet (RFC 4303 section 2.6): expected" },
  {
    name: "vlan-unknown",
    nodes: ["packet-input"],
    text: "received on a macvlan parent, but no network matches its VLAN",
  },
  {
    name: "not-ours",
    nodes: ["packet-input"],
    text: "received on a macvlan parent, but not addressed to a sandbox: usually the host's own traffic",
  },
  {
    name: "macvlan-mode",
    nodes: ["l2-forward"],
    text: "between sandboxes that the macvlan mode (private, vepa) isolates",
  },
  {
    name: "vlan-forbidden",
    nodes: ["packet-output"],
    text: "a VLAN-tagged frame from a sandbox on an untagged macvlan network",
  },
  {
    name: "path-mtu-learned",
    nodes: ["path-mtu"],
    text: "ICMP \"too big\" that updated the path MTU: expected",
  },
  { name: "path-mtu-short", nodes: ["path-mtu"], text: 'ICMP "too big" that is malformed, or quotes too little' },
  {
    name: "path-mtu-foreign",
    nodes: ["path-mtu"],
    text: "ICMP \"too big\" about another program's traffic",
  },
  {
    name: "path-mtu-spi",
    nodes: ["path-mtu"],
    text: "ICMP \"too big\" about an unknown SPI or destination: forged, or about an old key",
  },
  {
    name: "path-mtu-sequence",
    nodes: ["path-mtu"],
    text: "ICMP \"too big\" about an ESP sequence number that wasn't sent recently: forged",
  },
  {
    name: "path-mtu-value",
    nodes: ["path-mtu"],
    text: "ICMP \"too big\" with an MTU that is implausibly small, or not below the current one",
  },
  {
    name: "path-mtu-unproven",
    nodes: ["path-mtu"],
    text: "ICMP \"too big\" about VXLAN that doesn't quote a recent datagram: forged, or the first error from a narrow path",
  },
  {
    name: "flood-limit",
    nodes: ["flood-queue"],
    text: "broadcast, multicast or unknown unicast beyond the sender's queue limit",
  },
  {
    name: "ecn-not-capable",
    nodes: ["ethernet-input"],
    text: "marked for congestion in the tunnel, but the inner packet isn't ECN-capable (RFC 6040)",
  },
  { name: "vip-unknown", nodes: ["lb"], text: "to a VIP that no longer exists: the service was removed" },
  {
    name: "vip-without-members",
    nodes: ["lb"],
    text: "to the VIP of a service without healthy members; the sender gets an ICMP error if possible",
  },
  { name: "vip-fragment", nodes: ["lb"], text: "a later fragment to a VIP whose first fragment wasn't seen" },
  {
    name: "vip-port-in-use",
    nodes: ["lb"],
    text: "a new TCP connection from a client port that is already connected to this member",
  },
  {
    name: "vip-late",
    nodes: ["lb"],
    text: "a remote member's late reply to a SYN: the connection already went to another member",
  },
  {
    name: "vip-refused",
    nodes: ["lb"],
    text: "a member or its host refused a TCP connection, so Weft tries another member",
  },
  { name: "machine-away", nodes: [], text: "to a virtual machine that isn't running or hasn't connected its NIC" },
  { name: "machine-full", nodes: [], text: "to a virtual machine whose socket buffer is full" },
  {
    name: "beginning-lost",
    nodes: ["underlay-input"],
    text: "part of a whole frame whose first datagram was lost",
  },
  {
    name: "agreement",
    nodes: ["underlay-input"],
    text: "a probe or reply with which Weft hosts negotiate whole frames: expected",
  },
  {
    name: "source-forged",
    nodes: ["l2-forward", "firewall", "lb"],
    text:
      "spoofs another sandbox's address in a packet to the host, a broadcast, ARP, neighbour discovery or a service's reply",
  },
  {
    name: "egress-denied",
    nodes: ["firewall", "lb"],
    text:
      "the sender's `--egress`, a policy or its role as a spare forbids this destination, or the source address is spoofed",
  },
  {
    name: "egress-fragment",
    nodes: ["firewall"],
    text: "a later fragment from a sandbox with restricted egress, whose first fragment was missing or denied",
  },
  {
    name: "ingress-denied",
    nodes: ["firewall", "lb"],
    text: "the receiver's `--ingress` or a policy doesn't allow this sender; a sandbox gets an ICMP error or a reset",
  },
  {
    name: "relay-source",
    nodes: ["esp-relay"],
    text: "ESP to relay that didn't come from its sender's known address: forged, or the sender has moved",
  },
  {
    name: "relay-limit",
    nodes: ["esp-relay"],
    text: "ESP to relay, beyond this pair's share of `relay.mbit`",
  },
  { name: "fault-cut", nodes: ["gro", "port-output"], text: "between sandboxes that `weft fault` has partitioned" },
  { name: "fault-loss", nodes: ["gro", "port-output"], text: "packet loss injected by `weft fault`, counted per segment" },
  {
    name: "fault-full",
    nodes: ["gro", "port-output"],
    text: "the buffer for packets delayed by `weft fault` was full (`faults.mib`)",
  },
  {
    name: "member-unreachable",
    nodes: ["firewall", "lb"],
    text: "from a front door to a member whose host is unreachable; the front door gets a TCP reset",
  },
  { name: "wake-limit", nodes: ["lb"], text: "to a sleeping service: the packet is too large to queue, or the queue is full" },
  { name: "wake-repeated", nodes: ["lb"], text: "a retransmitted SYN to a sleeping service; the first is still queued" },
  { name: "wake-timeout", nodes: ["lb"], text: "to a sleeping service that didn't wake in time; the sender is refused" },
  { name: "wake-denied", nodes: ["lb"], text: "to a sleeping service, from a client that may not wake it; the sender is refused" },
  { name: "esp-handshake", nodes: ["esp-decrypt"], text: "a handshake message, valid or not, which the engine doesn't forward: expected" },
  {
    name: "tcp-queue-full",
    nodes: ["esp-encrypt", "esp-relay"],
    text: "ESP for a host that is reached by the TCP fallback, faster than the connection carries it",
  },
  { name: "tcp-not-connected", nodes: ["esp-encrypt", "esp-relay"], text: "ESP for the TCP fallback, while it has no connection" },
];
export const DROP_NAMES = DROP_ROWS.map((row) => row.name);
export const DROP_TEXTS = DROP_ROWS.map((row) => row.text);
