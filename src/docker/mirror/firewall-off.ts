// The families for which Docker's settings turn its firewall rules off. Docker then leaves its earlier rules in iptables until the next
// boot, but only docker-proxy serves its ports, behind the rules of INPUT. So only the settings tell that these ports no longer bypass ufw.
//
// They are read once for each dockerd, because an edit has no effect until Docker restarts. While Docker is down, the last answer stays.
import type { Dockerd } from "./dockerd.ts";

/** Returns a function that reports whether Docker has `"iptables": false`, or `"ip6tables": false` for IPv6. */
export function firewallOffIn(dockerd: Pick<Dockerd, "isRunning" | "pid" | "settings">): (family: 4 | 6) => boolean {
  let lastPid: number | null = null;
  let isOff = { 4: false, 6: false };
  return (family) => {
    const pid = dockerd.isRunning() ? dockerd.pid() : null;
    if (pid !== null && pid !== lastPid) {
      const { hasFirewall, hasIpv6Firewall } = dockerd.settings();
      isOff = { 4: !hasFirewall, 6: hasIpv6Firewall === false };
      lastPid = pid;
    }
    return isOff[family];
  };
}
