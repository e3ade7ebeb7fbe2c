// SSDP, the discovery of UPnP (UPnP Device Architecture 2.0, section 1), between a network and the LAN.
//
// Clients differ in how they read odd headers and URLs. So a sandbox's message only passes if each line is plainly a header, and each URL
// plainly leads to the sandbox.
import { bracketed, isIpv6 } from "../net/text.ts";
import type { Protocol, Translation } from "./protocol.ts";

/** The specification wants each message in one packet. */
const MESSAGE_BYTES_MAX = 4096;
const HEADER = /^([\w.!#$%&'*+^`|~-]+)[ \t]*:([^\r\0]*)$/;
/** Besides LOCATION: the URL for HTTPS, and the alternative locations of SSDP's draft. */
const OTHER_LOCATIONS = ["securelocation.upnp.org", "al"];
const URL_PARTS = /^(https?):\/\/(?:\[([\da-f:]+)(?:%[\w.-]+)?\]|([\d.]+))(?::(\d{1,5}))?([/?].*)?$/i;

export const SSDP: Protocol = {
  name: "SSDP",
  port: 1900,
  groups: { 4: "239.255.255.250", 6: "ff02::c" },
  ttl: 2,
  acceptsRemoteAnswers: true,

  kindOf(datagram) {
    if (datagram.length > MESSAGE_BYTES_MAX) return null;
    const line = datagram.toString("latin1", 0, 16);
    return line.startsWith("M-SEARCH * ") ? "search" : /^(NOTIFY \* |HTTP\/1\.[01] 200)/.test(line) ? "announcement" : null;
  },

  /** A search has no location. Any sandbox may send one. */
  question: (datagram) => withLocations(datagram, () => null),

  /** A device that leaves names no location. */
  advertised: (datagram, translation) => withLocations(datagram, (url) => translated(url, translation)),
};

/** Returns the message with other URLs, and without a body. `replace` returns null for one that mustn't pass. */
function withLocations(datagram: Buffer, replace: (url: string) => string | null): Buffer | null {
  const [first = "", ...rest] = datagram.toString("latin1").split(/\r?\n/);
  if (/[\r\0]/.test(first)) return null;
  const lines = [first];
  for (const line of rest) {
    if (line === "") break;
    const [, name, value = ""] = HEADER.exec(line) ?? [];
    if (name === undefined) return null;
    const isLocation = name.toLowerCase() === "location";
    if (!isLocation && !OTHER_LOCATIONS.includes(name.toLowerCase())) {
      lines.push(line);
      continue;
    }
    const url = replace(value.trim());
    if (url !== null) lines.push(`${name}: ${url}`);
    else if (isLocation) return null;
  }
  return Buffer.from(`${lines.join("\r\n")}\r\n\r\n`, "latin1");
}

function translated(url: string, translation: Translation): string | null {
  const [, scheme, ipv6, ipv4, given, path = ""] = URL_PARTS.exec(url) ?? [];
  const own = ipv6 ?? ipv4;
  if (scheme === undefined || own === undefined || !translation.owns(own)) return null;
  const address = translation.address(isIpv6(own) ? 6 : 4);
  const port = translation.port("tcp", Number(given ?? (scheme.toLowerCase() === "https" ? 443 : 80)));
  return address === undefined || port === undefined ? null : `${scheme}://${bracketed(address)}:${port}${path}`;
}
