// SSDP, the discovery of UPnP (UPnP Device Architecture 2.0, section 1), between a network and the LAN.
import { bracketed, isIpv6 } from "../net/text.ts";
import type { Protocol } from "./protocol.ts";

const LOCATION = /^(location:[ \t]*https?:\/\/)(\[[^\]]*\]|[^:/\r\n]*)(?::(\d+))?/gim;

export const SSDP: Protocol = {
  name: "SSDP",
  port: 1900,
  groups: { 4: "239.255.255.250", 6: "ff02::c" },
  ttl: 2,

  kindOf(datagram) {
    const line = datagram.toString("latin1", 0, 16);
    return line.startsWith("M-SEARCH * ") ? "search" : /^(NOTIFY \* |HTTP\/1\.[01] 200)/.test(line) ? "announcement" : null;
  },

  question: (datagram) => datagram,

  /** A device that leaves names no location. */
  advertised(datagram, translation) {
    let isReachable = true;
    const text = datagram.toString("latin1").replace(LOCATION, (_, start: string, host: string, given?: string) => {
      const own = host.replace(/^\[|(%.*)?\]$/g, "");
      const address = translation.owns(own) ? translation.address(isIpv6(own) ? 6 : 4) : undefined;
      const port = translation.port("tcp", Number(given ?? (/https/i.test(start) ? 443 : 80)));
      isReachable &&= address !== undefined && port !== undefined;
      return `${start}${bracketed(address ?? "")}:${port}`;
    });
    return isReachable ? Buffer.from(text, "latin1") : null;
  },
};
