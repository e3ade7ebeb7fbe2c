// Finds out whether another host of the cluster answers when this one contacts it from a particular address.
import { isIP } from "node:net";
import { connect } from "node:tls";
import { isIpv6 } from "../net/text.ts";
import { fingerprint, PEER_NAMES } from "./authority.ts";

/** Long enough to retransmit a lost first packet. */
const ANSWER_MS = 2500;

export interface Call {
  /** An address of this host. */
  readonly from: string;
  /** A name or an address. */
  readonly host: string;
  readonly port: number;
  /** PEM: the certificates of the cluster's authorities. */
  readonly authority: string;
  /** PEM: this host's certificate. A name or a former address may lead to this host itself, which answers each of its addresses. */
  readonly own: string;
}

/** Resolves to false if the connection fails for any reason, or if the other end isn't another host of the cluster. */
export function isAnswered({ from, host, port, authority, own }: Call): Promise<boolean> {
  const family = isIpv6(from) ? 6 : 4;
  if (![0, family].includes(isIP(host))) return Promise.resolve(false);
  return new Promise((resolve) => {
    const socket = connect({
      ...{ host, port, family, localAddress: from, ca: authority },
      ...{ servername: PEER_NAMES.node, ALPNProtocols: ["h2"], minVersion: "TLSv1.3" },
    });
    const timer = setTimeout(() => socket.destroy(), ANSWER_MS).unref();
    let isProven = false;
    socket.once("secureConnect", () => {
      isProven = socket.authorized && fingerprint(socket.getPeerCertificate().raw) !== fingerprint(own);
      socket.destroy();
    });
    socket.on("error", () => {}); // "close" follows
    socket.once("close", () => {
      clearTimeout(timer);
      resolve(isProven);
    });
  });
}
