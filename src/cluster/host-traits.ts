// Words that describe a host, whatever its version. They are in the field `features` of its row, next to its protocol number.

/** It accepts packets of routed networks without encapsulation. Nodes with flannel's VXLAN don't. */
export const DIRECT = "direct";
/** It keeps its containers from sending to other hosts' second ports (src/nat/second-port.ts). Only these hosts may use one. */
export const SECOND_PORT = "second-port";
/** See portable-hosts.ts. */
export const PORTABLE = "portable";
/** See short-lived.ts. */
export const SHORT_LIVED = "short-lived";

export const LINUX_TRAITS: readonly string[] = [DIRECT, SECOND_PORT];
export const PORTABLE_TRAITS: readonly string[] = [DIRECT, PORTABLE];
