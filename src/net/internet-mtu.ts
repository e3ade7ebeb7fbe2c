// The longest IP packet that Weft sends to the public address of another host. Clouds have jumbo frames only inside a private network, and
// home lines carry less than Ethernet: 1492 bytes with PPPoE, 1460 with DS-Lite. Many gateways drop longer packets without an ICMP error.
export const INTERNET_MTU = 1460;
