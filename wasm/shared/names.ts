// What the numbers of nodes, counters and drop reasons mean. Only the host reads this file; in each table a row stands at the place of
// its number (nodes.ts, counters.ts). test/unit/wasm/graph.test.ts compares all of it with the engine's sources, and docs/datapath.md
// is made of it.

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
  { name: "lb", next: ["l2-forward", "port-output"] },
  { name: "machine-service", next: ["policy", "gro", "port-output"] },
  { name: "firewall", next: ["lb", "l2-forward", "port-output"] },
  { name: "esp-relay", outside: "ESP", next: [] },
];
export const NODE_NAMES = NODE_ROWS.map((row) => row.name);

export const COUNTER_ROWS: readonly { name: string; text: string }[] = [
  { name: "rx", text: "packets received: frames from TAPs, datagrams from the underlay, and whole frames. A super-frame is one packet" },
  { name: "tx", text: "packets handed to the kernel" },
  { name: "cloned", text: "copies made for floods, and the parts of super-frames that `weft fault` has split" },
  { name: "originated", text: "packets that the engine created: ARP and neighbour answers, ICMP errors, SYNs for another member" },
  { name: "batches", text: "calls of `run`" },
  { name: "fdb-learned", text: "MAC addresses learned" },
  { name: "fdb-moved", text: "learned addresses that moved to another port or VTEP" },
  { name: "fdb-aged", text: "learned addresses forgotten after the ageing time" },
  { name: "fdb-refused", text: "addresses not learned, because the network's share or the table is full" },
  { name: "flooded", text: "frames sent to all members of their network" },
  { name: "proxied", text: "ARP requests and neighbour solicitations answered here" },
  { name: "mss-clamped", text: "TCP SYNs whose MSS was lowered" },
  { name: "icmp-too-big", text: "ICMP \"packet too big\" messages sent" },
  { name: "gso-segmented", text: "super-frames cut into segments for the wire" },
  { name: "gso-segments", text: "segments made of them" },
  { name: "gro-coalesced", text: "segments merged into super-frames" },
  { name: "captured", text: "frames copied for a capture" },
  { name: "capture-lost", text: "copies (never packets) lost because the capture ring was full" },
  { name: "trace-lost", text: "trace lines overwritten before they were read" },
  { name: "multicast", text: "multicast frames received" },
  { name: "flow-begun", text: "flows to a VIP that were assigned to a member" },
  { name: "flow-evicted", text: "open flows to VIPs that were forgotten because their part of the table was full" },
  { name: "handed-over", text: "datagrams that a worker passed to the first worker, the only one that can handle their network" },
  { name: "whole-frames", text: "super-frames sent to another host with Weft without cutting them into segments" },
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
    text: "too long for its receive slot, so the kernel truncated it",
  },
  { name: "vnet-header", nodes: ["tap-input", "packet-input"], text: "the virtio-net header doesn't match the frame" },
  {
    name: "bad-gso",
    nodes: ["tap-input", "packet-input", "ethernet-input", "underlay-output", "esp-encrypt"],
    text: "the type or size of its segmentation offload is wrong for this frame",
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
    text: "the source MAC is pinned to another port: it is spoofed, or has moved without the control plane",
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
    text: "to a link-local protocol address that bridges must not forward (802.1D 01:80:c2:00:00:0x)",
  },
  { name: "vxlan-short", nodes: ["vxlan-decap"], text: "a UDP datagram too short for VXLAN and an Ethernet header" },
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
    text: "longer than the MTU of the network, the path to the peer or the virtual machine; the sender gets an ICMP error if possible",
  },
  { name: "bad-checksum", nodes: [], text: "never counted: a bridge forwards wrong checksums, and the receiver checks them" },
  {
    name: "tx-ring-full",
    nodes: ["gro", "port-output", "packet-output", "underlay-output", "esp-encrypt", "esp-relay"],
    text: "no room left in the transmit ring for this batch",
  },
  {
    name: "proxy-consumed",
    nodes: ["neighbor-proxy"],
    text: "an ARP request or neighbour solicitation that was answered here instead of being flooded",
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
    text: "the engine ran out of packet descriptors or header slots in this batch",
  },
  {
    name: "esp-no-sa",
    nodes: ["esp-encrypt", "esp-relay"],
    text: "to a VTEP of an encrypted network, but there is no key for sending to it",
  },
  {
    name: "esp-exhausted",
    nodes: ["esp-encrypt"],
    text: "the key has reached its limit of packets or bytes, and the next one isn't ready yet",
  },
  { name: "esp-plaintext", nodes: ["vxlan-decap"], text: "plaintext VXLAN with the VNI of an encrypted network" },
  { name: "esp-unexpected", nodes: ["vxlan-decap"], text: "VXLAN inside ESP with the VNI of an unencrypted network" },
  { name: "esp-short", nodes: ["esp-decrypt"], text: "too short for ESP with its IV and ICV" },
  {
    name: "esp-unknown-spi",
    nodes: ["esp-decrypt"],
    text: "ESP with an SPI that belongs neither to a key here nor to hosts that this one relays for",
  },
  {
    name: "esp-replayed",
    nodes: ["esp-decrypt"],
    text: "ESP with a sequence number that was already received: a replay, or a duplicate made by the underlay",
  },
  { name: "esp-late", nodes: ["esp-decrypt"], text: "ESP with a sequence number older than the replay window" },
  { name: "esp-forged", nodes: ["esp-decrypt"], text: "ESP with a wrong ICV: damaged, forged, or encrypted with another key" },
  { name: "esp-malformed", nodes: ["esp-decrypt"], text: "authentic ESP whose padding, length or next header violates RFC 4303" },
  { name: "esp-selector", nodes: ["esp-decrypt"], text: "authentic ESP that carries something other than VXLAN for this tunnel" },
  { name: "esp-keepalive", nodes: ["esp-decrypt"], text: "a NAT keepalive (RFC 3948 section 2.3): expected, and never forwarded" },
  { name: "esp-not-esp", nodes: ["esp-decrypt"], text: "IKE or another protocol on ESP's UDP port" },
  { name: "esp-dummy", nodes: ["esp-decrypt"], text: "an ESP dummy packet (RFC 4303 section 2.6): authentic, and meant to be dropped" },
  {
    name: "vlan-unknown",
    nodes: ["packet-input"],
    text: "received on a macvlan parent, where no network has this VLAN tag or, for an untagged frame, no network is untagged",
  },
  {
    name: "not-ours",
    nodes: ["packet-input"],
    text: "received on a macvlan parent for a MAC that no sandbox on its VLAN has: the host's own, or a frame that a switch flooded",
  },
  {
    name: "macvlan-mode",
    nodes: ["l2-forward"],
    text: "between two sandboxes that their macvlan network's mode (private, vepa) keeps apart",
  },
  {
    name: "vlan-forbidden",
    nodes: ["packet-output"],
    text: "a VLAN tag from a sandbox on an untagged macvlan network: the frame would end up in another network",
  },
  {
    name: "path-mtu-learned",
    nodes: ["path-mtu"],
    text: "ICMP \"too big\" that quotes a datagram sent by this host: the path's MTU was learned from it",
  },
  { name: "path-mtu-short", nodes: ["path-mtu"], text: 'ICMP "too big" that is malformed, or quotes too little to identify the datagram' },
  {
    name: "path-mtu-foreign",
    nodes: ["path-mtu"],
    text: 'ICMP "too big" about something other than ESP or VXLAN to a peer: it is for another program',
  },
  {
    name: "path-mtu-spi",
    nodes: ["path-mtu"],
    text: "ICMP \"too big\" about ESP with an SPI or destination that isn't in use: forged, or about a former key",
  },
  {
    name: "path-mtu-sequence",
    nodes: ["path-mtu"],
    text: "ICMP \"too big\" about ESP with a sequence number that wasn't sent recently: forged",
  },
  {
    name: "path-mtu-value",
    nodes: ["path-mtu"],
    text: "ICMP \"too big\" with an MTU that isn't below the known one, or is below the minimum for any link",
  },
  {
    name: "path-mtu-unproven",
    nodes: ["path-mtu"],
    text: "ICMP \"too big\" about VXLAN that doesn't quote a recent datagram: forged, or the first error from a narrow path",
  },
  {
    name: "flood-limit",
    nodes: ["flood-queue"],
    text: "broadcast, multicast or unknown unicast from a sender that already has too many such frames in the queue",
  },
  {
    name: "ecn-not-capable",
    nodes: ["ethernet-input"],
    text: "marked for congestion in the tunnel, but the inner packet's sender doesn't support ECN (RFC 6040)",
  },
  { name: "vip-unknown", nodes: ["lb"], text: "to the MAC address of VIPs, but not to a VIP's IP address: the service was removed" },
  {
    name: "vip-without-members",
    nodes: ["lb"],
    text: "to the VIP of a service without healthy members; the sender gets an ICMP error if possible",
  },
  { name: "vip-fragment", nodes: ["lb"], text: "a later fragment to a VIP whose first fragment wasn't seen" },
  {
    name: "vip-port-in-use",
    nodes: ["lb"],
    text: "a new TCP connection to a member from a client port that is already connected to it, through the VIP or another host",
  },
  {
    name: "vip-late",
    nodes: ["lb"],
    text: "a late answer to a TCP SYN from a member on another host: the client has another member by now",
  },
  {
    name: "vip-refused",
    nodes: ["lb"],
    text: "a TCP connection refused by a member, or by a host without members: another member gets it",
  },
  { name: "machine-away", nodes: [], text: "to a virtual machine that isn't running or hasn't connected its network card" },
  { name: "machine-full", nodes: [], text: "to a virtual machine that reads its frames too slowly: its socket was full" },
  {
    name: "beginning-lost",
    nodes: ["underlay-input"],
    text: "part of a whole frame from another host with Weft: its first datagram was lost",
  },
  {
    name: "agreement",
    nodes: ["underlay-input"],
    text: "another host with Weft asks whether this one accepts whole frames, or answers that it does: expected, and never forwarded",
  },
  {
    name: "source-forged",
    nodes: ["l2-forward", "firewall", "lb"],
    text:
      "with another sandbox's address, where that misleads: to the host, as a broadcast, " +
      "in ARP or neighbour discovery, or as a service's answer",
  },
  {
    name: "egress-denied",
    nodes: ["firewall", "lb"],
    text:
      "between a sandbox and an address that its `--egress` or a policy doesn't allow, or with another sandbox's source address; " +
      "the program gets an error if possible",
  },
  {
    name: "egress-fragment",
    nodes: ["firewall"],
    text: "a later fragment from a sandbox with limited egress: the first one wasn't seen, or wasn't allowed",
  },
  {
    name: "ingress-denied",
    nodes: ["firewall", "lb"],
    text: "the receiver's `--ingress` or a policy doesn't allow this sender; a sender on this host gets an ICMP error or a reset",
  },
  {
    name: "relay-source",
    nodes: ["esp-relay"],
    text: "ESP to relay that didn't come from its sender's known address: forged, or the sender has moved",
  },
  {
    name: "relay-limit",
    nodes: ["esp-relay"],
    text: "ESP to relay, beyond these two hosts' share of what this host may relay",
  },
  { name: "fault-cut", nodes: ["gro", "port-output"], text: "between sandboxes that `weft fault` keeps apart" },
  { name: "fault-loss", nodes: ["gro", "port-output"], text: "dropped on purpose by `weft fault`. Each segment of a super-frame counts" },
  {
    name: "fault-full",
    nodes: ["gro", "port-output"],
    text: "delayed by `weft fault`, but too many packets were already waiting (`faults.mib`)",
  },
  {
    name: "member-unreachable",
    nodes: ["firewall", "lb"],
    text: "of a front door's TCP connection to a member whose host is down or can't be reached; the door gets a reset",
  },
  { name: "wake-limit", nodes: ["lb"], text: "to a sleeping service: it is too long to wait, or too many packets are waiting" },
  { name: "wake-repeated", nodes: ["lb"], text: "a TCP SYN to a sleeping service, while the same connection's first SYN is waiting" },
  { name: "wake-timeout", nodes: ["lb"], text: "to a sleeping service that didn't serve in time; the sender is refused" },
  { name: "wake-denied", nodes: ["lb"], text: "to a sleeping service, from a client that may not wake it; the sender is refused" },
];
export const DROP_NAMES = DROP_ROWS.map((row) => row.name);
export const DROP_TEXTS = DROP_ROWS.map((row) => row.text);
