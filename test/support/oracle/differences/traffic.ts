// Differences in traffic, and in what a program finds in its namespace.
import type { Reason } from "../differences.ts";

export const OF_TRAFFIC: readonly Reason[] = [
  {
    id: "route-protocol",
    area: /^inside$/,
    name: /routes$/,
    weft: /proto 87/,
    title: "Routes carry the protocol number 87",
    reason: "`ip route` shows `proto 87`. Routing daemons leave such routes alone, and Weft changes no others.",
  },
  {
    id: "hosts-order",
    area: /^inside$/,
    name: /^(two networks|priority|internal and another): \/etc\/hosts$/,
    title: "/etc/hosts lists the address of the default route first",
    reason:
      "A program that looks up its own name gets the address from which it reaches others. Docker lists addresses in the order in which the networks were connected.",
  },
  {
    id: "none-resolv-conf",
    area: /^inside$/,
    name: /^none: \/etc\/resolv\.conf$/,
    title: "On `none`, resolv.conf names 127.0.0.11",
    reason: "If you connect the sandbox to a network later, names work even in programs that have read the file already.",
  },
  {
    id: "kernel-settings",
    area: /^inside$/,
    name: /net\/ipv[46]\//,
    title: "IPv6 settings of the namespace",
    reason:
      "Duplicate address detection is off, because Weft assigns unique addresses. Programs can use them immediately. Interfaces that a program adds have no IPv6 until the program turns it on.",
  },
  {
    id: "time-to-live",
    area: /^names$/,
    name: /^time to live$/,
    title: "Answers with local names have a time to live of 5 seconds",
    reason: "Docker's have 600 seconds, in which clients keep using the address of a container that was replaced.",
  },
  {
    id: "no-leak",
    area: /^names$/,
    docker: /(NXDOMAIN|MX)/,
    weft: /NOERROR/,
    title: "Queries for local names aren't forwarded",
    reason:
      "Types other than addresses get an empty answer (NOERROR). If the name is an alias or a hostname with dots, only HTTPS and SVCB do, and the rest is forwarded. Docker forwards most types in any case.",
  },
  {
    id: "edns",
    area: /^names$/,
    name: /^(EDNS|class chaos)$/,
    title: "Queries with EDNS get answers with EDNS",
    reason: "RFC 6891, section 6.1.1, requires it. Classes other than IN are refused; Docker answers them as IN.",
  },
];
