// Differences in refusals: which side refuses, the messages, and the exit codes. Weft's messages name the value and the rule. Where Docker
// passes on an error of a Go library, Weft says the same in its own words.
import type { Reason } from "../differences.ts";

export const OF_REFUSALS: readonly Reason[] = [
  {
    id: "exit-codes",
    aspect: /^exit code$/,
    docker: /^(1|125)$/,
    weft: /^(1|2)$/,
    title: "A wrong command line returns 2, and a refusal 1",
    reason: "Docker returns 1 or 125 for both, so scripts can't tell them apart. `run` returns 125 for both, as in Docker.",
  },
  {
    id: "usage",
    aspect: /^stderr$/,
    docker:
      /(requires (at least |exactly )?\d arguments?|unknown (shorthand )?flag|^invalid argument "|bad format of filter|^template|^invalid port \(|^invalid port specification|^invalid range format)/,
    title: "Messages about a wrong command line",
    reason: "Weft names the missing or unknown value, and what to write instead.",
  },
  {
    id: "stricter",
    name: /(option of nobody|name with a s|begins with a dot|multicast|is everything|IPv6 off|unknown scope|host name that is none|IPv6 address without brackets|exposed with an unknown protocol)/,
    aspect: /^(exit code|stderr)$/,
    docker: /^0?$/,
    title: "Weft refuses some invalid options that Docker accepts",
    reason:
      "They are unknown driver options (`-o foo=bar`), which are probably typos; names with a slash, a space or a leading dot; unknown scopes; multicast subnets and the subnet of all addresses; an IPv6 subnet with `--ipv6=false`; malformed host names; unknown protocols; and in `-p` IPv6 addresses without brackets, multicast and link-local addresses.",
  },
  {
    id: "library-words",
    aspect: /^stderr$/,
    docker:
      /(^invalid JSON: |^failed to parse |^invalid MTU|^numerical result|^operation not supported|^failed to allocate|not a valid mac|is specified multiple times|^plugin ".*" not found|^failed to parse value as time|networks have same bridge name)/,
    title: "Messages about malformed and taken values",
    reason:
      "Docker passes on the error of its parser or of the kernel. Weft names the value, and says what rule was broken and what to do.",
  },
  {
    id: "addresses",
    area: /^connect$/,
    docker: /(no configured subnet contains|Address already in use|invalid IPv[46] address)/,
    title: "Messages about addresses that a network can't assign",
    reason: 'Weft has Docker\'s older message, "requested address is out of range", and names the range.',
  },
  {
    id: "not-found",
    aspect: /^stderr$/,
    docker: /(No such container: |endpoint nosuch not found)/,
    title: "The message `sandbox X not found`",
    reason: "It is the same for all commands, and similar to the one for networks.",
  },
  {
    id: "names-not-ids",
    area: /^connect$/,
    docker:
      /(is not connected to network|Conflict\. The container name|cannot connect container to host|cannot create endpoint on configuration-only)/,
    title: "Messages name a sandbox as you did",
    reason: "Some of Docker's contain the whole id. Others report a missing network before a missing sandbox.",
  },
  {
    id: "order-of-checks",
    area: /^refusals$/,
    aspect: /^stderr$/,
    docker: /(Ingress network can only be|swarm scoped|driver options are not supported|name is empty|no matching subnet for aux-address$)/,
    title: "Of two errors, Weft may report the other one first",
    reason: "For example, `--scope swarm` needs no swarm in Weft, only a driver of global scope.",
  },
  {
    id: "port-taken",
    engine: /moby/,
    area: /^ports$/,
    docker: /^Bind for /,
    title: "A port conflict names the address that you asked for",
    reason: "Docker names the address that has the port already, 0.0.0.0 or [::].",
  },
];
