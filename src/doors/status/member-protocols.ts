// Finds members on this host that never answer, or speak another protocol than their domain says: HTTPS instead of HTTP, the reverse, or
// neither, such as SSH. Their port is open, so nothing else explains what visitors get.
//
// Each member is asked once, from its own namespace, and first as its domain says. So one that fits gets no bytes that it can't read. One
// that doesn't fit is asked again, because a server may listen before it is ready for TLS, as Traefik does.
import { request } from "node:http";
import { Socket } from "node:net";
import { setImmediate as nextTurn, setTimeout as pause } from "node:timers/promises";
import { type Diagnostic, diagnostic, type Phrase, remedy } from "../../diagnostics/diagnostic.ts";
import { type Domain, leadsToMembers } from "../../net/domain.ts";
import type { Connector } from "../../netns/health-probe.ts";
import { toChangeDomain } from "../../projects/domain-advice.ts";
import { labelledDomains } from "../../projects/labels.ts";
import { portOf } from "../../records/domains.ts";
import type { Id, ServiceRecord } from "../../records/records.ts";

const ANSWER_MS = 3000;
/** For an answer in the domain's own protocol. An app may compile its pages at the first request. */
const PATIENCE_MS = 30_000;
/** A new member usually listens within these tries. After them, each call of `follow` makes one. */
const FIRST_TRIES = 10;
const TRY_MS = 300;
const AGAIN_MS = 10_000;

export interface Asked {
  readonly id: Id;
  readonly name: string;
  readonly namespacePath: string;
  readonly address: string;
  readonly isServing: boolean;
}

/**
 * `swapped`: it speaks HTTPS instead of HTTP, or the reverse. `foreign`: it speaks neither. `closes`: it does so without an answer.
 * `silent`: it keeps the connection open, and sends nothing.
 */
type Verdict = "fits" | "swapped" | "foreign" | "closes" | "silent";

/** `foreign`: the server has sent something that is no HTTP. `silent`: no answer in time. */
type Outcome = "works" | "fails" | "foreign" | "closes" | "silent";

interface Finding {
  readonly member: string;
  readonly port: number;
  isAsking: boolean;
  /** Null: it hasn't answered yet. */
  verdict: Verdict | null;
  askedAtMs: number;
}

type Connect = () => Promise<Socket>;

/** The socket is closed afterwards. */
function outcomeOn(socket: Socket, limitMs: number, ask: (resolve: (outcome: Outcome) => void) => void): Promise<Outcome> {
  return new Promise<Outcome>((resolve) => {
    setTimeout(() => resolve("silent"), limitMs).unref();
    socket.on("error", () => resolve("closes"));
    ask(resolve);
  }).finally(() => socket.destroy());
}

/** By Node's codes. Caddy accepts some of the answers that get other codes of Node's parser. */
const OUTCOMES: Readonly<Record<string, Outcome>> = { HPE_INVALID_CONSTANT: "foreign", ECONNRESET: "closes" };

/**
 * Reports whether the server has spoken first, as SSH does, and then closes the socket. Node's HTTP client would report such bytes as a
 * closed connection. The event loop only polls a new socket in its next turn.
 */
async function hasGreeted(socket: Socket): Promise<boolean> {
  socket.on("error", () => {});
  await nextTurn();
  await nextTurn();
  if (socket.bytesRead === 0) return false;
  socket.destroy();
  return true;
}

/** At a port for HTTPS, Go and nginx answer a plain request with 400, and Proxmox with a redirect to the same page. */
async function tryPlain(socket: Socket, host: string, limitMs: number, method = "HEAD", path = "/"): Promise<Outcome> {
  if (await hasGreeted(socket)) return "foreign";
  const headers = { host, "x-forwarded-proto": "https", "user-agent": "weft-health-check", connection: "close" };
  return await outcomeOn(socket, limitMs, (resolve) => {
    if (socket.destroyed) return resolve("closes");
    const call = request({ createConnection: () => socket, method, path, headers }, ({ statusCode, headers: { location = "" } }) =>
      resolve(statusCode === 400 || /^https:\/\/[^/]+\/?$/.test(location) ? "fails" : "works"),
    );
    call.on("error", ({ code = "" }: NodeJS.ErrnoException) => resolve(OUTCOMES[code] ?? "fails")).end();
  });
}

function tryTls(socket: Socket, servername: string, limitMs: number): Promise<Outcome> {
  return outcomeOn(socket, limitMs, (resolve) => {
    const secure = process.getBuiltinModule("node:tls").connect({ socket, servername, rejectUnauthorized: false });
    secure.on("secureConnect", () => resolve("works")).on("error", () => resolve("fails"));
  });
}

/** A web server may close the connection of a HEAD, or of another path. Only a visitor's request shows that it answers none. */
async function tryAsVisitor(connect: Connect, host: string, path: string, limitMs: number): Promise<Outcome> {
  const outcome = await tryPlain(await connect(), host, limitMs);
  return outcome === "closes" ? await tryPlain(await connect(), host, limitMs, "GET", encodeURI(path) || "/") : outcome;
}

/** Once a member doesn't fit, only success in its domain's way counts. */
async function verdictOf(connect: Connect, { name, path, protocol }: Domain, before: Verdict | null, patienceMs: number): Promise<Verdict> {
  const host = name.replace("*", "www");
  const plain = (limitMs: number): Promise<Outcome> => tryAsVisitor(connect, host, path, limitMs);
  const secure = async (limitMs: number): Promise<Outcome> => await tryTls(await connect(), host, limitMs);
  const own = await (protocol === "https" ? secure : plain)(patienceMs);
  if (own === "works") return "fits";
  if (before === "swapped" || before === "foreign") return before;
  const other = await (protocol === "https" ? plain : secure)(ANSWER_MS);
  if (other === "works") return "swapped";
  if (own === "foreign" || other === "foreign") return "foreign";
  if (own === "silent") return "silent";
  return protocol !== "https" && own === "closes" ? "closes" : "fits";
}

/** The first domain for each port of the members. */
const byPort = (service: ServiceRecord): Map<string, Domain> =>
  new Map(
    (service.domains ?? [])
      .filter((domain) => leadsToMembers(domain) && domain.protocol !== "h2c")
      .reverse()
      .map((domain) => [`${portOf(service, domain)} ${domain.protocol}`, domain]),
  );

export class MemberProtocols {
  readonly #native: Connector;
  readonly #nowMs: () => number;
  readonly #patienceMs: number;
  #findings = new Map<string, Finding>();

  constructor(native: Connector, nowMs: () => number = () => performance.now(), patienceMs = PATIENCE_MS) {
    this.#native = native;
    this.#nowMs = nowMs;
    this.#patienceMs = patienceMs;
  }

  /** Starts to ask those that are due, and forgets all that aren't named. `address` is empty while a member doesn't run. */
  follow(services: readonly (readonly [ServiceRecord, readonly Asked[]])[]): void {
    const findings = new Map<string, Finding>();
    for (const [service, members] of services) {
      for (const [target, domain] of byPort(service)) {
        const port = portOf(service, domain);
        const isChecked = service.health?.protocol === "http" && service.health.port === port;
        for (const member of members.filter(({ isServing }) => !(isChecked && isServing))) {
          const key = `${member.id} ${target}`;
          const known = this.#findings.get(key);
          const finding = known ?? { member: member.name, port, isAsking: false, verdict: null, askedAtMs: 0 };
          findings.set(key, finding);
          const isDue = finding.verdict === null || (finding.verdict !== "fits" && this.#nowMs() - finding.askedAtMs >= AGAIN_MS);
          if (isDue && !finding.isAsking && member.address !== "") void this.#ask(finding, member, domain, known ? 1 : FIRST_TRIES);
        }
      }
    }
    this.#findings = findings;
  }

  async #ask(finding: Finding, { namespacePath, address }: Asked, domain: Domain, tries: number): Promise<void> {
    const connect: Connect = async () => new Socket({ fd: await this.#native.connectTcp(namespacePath, address, finding.port, ANSWER_MS) });
    finding.isAsking = true;
    finding.askedAtMs = this.#nowMs();
    let found = finding.verdict;
    for (let left = tries; left > 0; left--) {
      if (left < tries) await pause(TRY_MS, undefined, { ref: false });
      found = await verdictOf(connect, domain, found, this.#patienceMs).catch(() => found);
      if (found === "fits" || found === "silent" || (found !== null && found !== "closes" && domain.protocol !== "https")) break;
    }
    finding.verdict = found;
    finding.isAsking = false;
  }

  /** What is wrong with the member at this port, with the remedy. Null: nothing is known to be. */
  mismatch(service: ServiceRecord, member: Id, port: number, toOtherPort: () => Phrase): Diagnostic | null {
    for (const [target, domain] of byPort(service)) {
      const finding = this.#findings.get(`${member} ${target}`);
      if (finding?.port !== port || finding.verdict === null || finding.verdict === "fits") continue;
      const warn = diagnostic("domain-protocol", finding.member);
      if (finding.verdict === "foreign") return warn`sandbox ${finding.member} doesn't speak HTTP/1.1 at port ${port}: ${toOtherPort()}`;
      if (finding.verdict === "silent") {
        const ifHung = "If the port is right, look at its log, and restart it";
        return warn`sandbox ${finding.member} accepts connections at port ${port}, but gives no answer within ${this.#patienceMs / 1000} s: ${toOtherPort()}. ${ifHung}`;
      }
      if (finding.verdict === "closes") {
        const ifOtherPath = "If it only serves some paths, add one to the domain";
        return warn`sandbox ${finding.member} closes the connection of GET ${domain.path || "/"} at port ${port} without an answer: ${toOtherPort()}. ${ifOtherPath}`;
      }
      const isPlain = domain.protocol === "https";
      const isByLabel = labelledDomains(service).includes(domain);
      const step = toChangeDomain({ service, domain, isByLabel, to: { port, protocol: isPlain ? "http" : "https" } });
      return warn`sandbox ${finding.member} speaks ${isPlain ? "plain HTTP" : "HTTPS"} at port ${port}: ${remedy`${step}`}`;
    }
    return null;
  }
}
