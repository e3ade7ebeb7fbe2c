// Network namespaces, and what is configured in them besides interfaces (netlink/).
//
//   netns         creates and deletes namespaces        tap          TAP devices
//   siblings      the kernel's macvlan interfaces on a parent
//   sysctl        /proc/sys in a namespace              announce     tells neighbours the MAC of addresses
//   libnftables   rules in nft's own language           loopback     services at a loopback address
//   adopt         TAPs of the daemon that this one replaces
//   dns_helper    passes sockets to the DNS helper, and takes over those of an earlier one
//   anchor        a table of rules that survives `nft flush ruleset`
//   translation   gives a virtual machine the address of an interface
//   rate_limit    limits what a namespace receives and sends
//   clients       counts the packets of connections that others open
//   diversion     takes the connections to some of a namespace's ports
//   machine_tap   a TAP of the host for a virtual machine
//   tcp_table     lists TCP connections                 reuse_port   steers connections to a server's newer listener

mod adopt;
mod anchor;
mod announce;
mod clients;
mod diversion;
mod dns_helper;
mod libnftables;
mod loopback;
mod machine_tap;
mod netns;
mod rate_limit;
mod reuse_port;
mod siblings;
pub mod sysctl;
pub mod tap;
mod tcp_table;
mod translation;
