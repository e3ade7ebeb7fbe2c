// The kernel's default IPv4 settings, for test hosts. A new network namespace copies these from the machine (devconf_inherit_init_net),
// where Docker turns on forwarding, systemd sets rp_filter, and load balancers and hardening guides change others.

const OFF = "forwarding rp_filter src_valid_mark route_localnet promote_secondaries proxy_arp arp_ignore arp_announce arp_filter".split(
  " ",
);
const ON = ["accept_redirects", "send_redirects"];

/** By their paths below /proc/sys. net/ipv4/conf/all/forwarding is ip_forward. */
export const DEFAULT_SYSCTLS: Readonly<Record<string, string>> = Object.fromEntries(
  ["all", "default", "lo"].flatMap((scope) =>
    [...OFF, ...ON].map((name) => [`net/ipv4/conf/${scope}/${name}`, ON.includes(name) ? "1" : "0"]),
  ),
);

/** A shell command that applies them to its own namespace. */
export const RESET_SYSCTLS = Object.entries(DEFAULT_SYSCTLS)
  .map(([path, value]) => `echo ${value} > /proc/sys/${path}`)
  .join(" && ");
