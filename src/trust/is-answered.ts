// Finds out whether another host of the cluster answers at an address, by its certificate.
import { isIP } from "node:net";
import { connect, type PeerCertificate } from "node:tls";
import { isIpv6 } from "../net/text.ts";
import { fingerprint, PEER_NAMES } from "./authority.ts";

/** Long enough to retransmit a lost first packet. */
const ANSWER_MS = 2500;

export interface Call {
  /** An address of this host. Absent: the routes decide. */
  readonly from?: string;
  /** A name or an address. */
  readonly host: string;
  readonly port: number;
  /** PEM: the certificates of the cluster's authorities. */
  readonly authority: string;
  /** PEM: this host's certificate. A name or a former address may lead to this host itself, which answers each of its addresses. */
  readonly own?: string;
  /** Who must answer: a host's id, or "manager". Absent: any host. */
  readonly peer?: string;
}

/** Resolves to false if the connection fails for any reason, or if the other end isn't another host of the cluster. */
export function isAnswered({ from, host, port, authority, own, peer }: Call): Promise<boolean> {
  const source = from === undefined ? {} : { localAddress: from, family: isIpv6(from) ? 6 : 4 };
  if (from !== undefined && ![0, source.family].includes(isIP(host))) return Promise.resolve(false);
  const isMeant = ({ raw, subject }: PeerCertificate): boolean =>
    (own === undefined || fingerprint(raw) !== fingerprint(own)) && [undefined, "manager", subject.CN].includes(peer);
  return new Promise((resolve) => {
    const socket = connect({
      ...{ host, port, ...source, ca: authority },
      ...{ servername: peer === "manager" ? PEER_NAMES.manager : PEER_NAMES.node, ALPNProtocols: ["h2"], minVersion: "TLSv1.3" },
    });
    const timer = setTimeout(() => socket.destroy(), ANSWER_MS).unref();
    let isProven = false;
    socket.once("secureConnect", () => {
      isProven = socket.authorized && isMeant(socket.getPeerCertificate());
      socket.destroy();
    });
    socket.on("error", () => {}); // "close" follows
    socket.once("close", () => {
      clearTimeout(timer);
      resolve(isProven);
    });
  });
}
