// Finds members on this host that speak another protocol than their domain says: HTTPS instead of HTTP, the reverse, or neither, such as
// SSH. Their port is open, so nothing else explains what visitors get.
//
// Each member is asked once, from its own namespace, and first as its domain says. So one that fits gets no bytes that it can't read. One
// that doesn't fit is asked again, because a server may listen before it is ready for TLS, as Traefik does.
import { request } from "node:http";
import { Socket } from "node:net";
import { setTimeout as pause } from "node:timers/promises";
import { command, type Diagnostic, diagnostic, label, type Phrase, remedy } from "../../diagnostics/diagnostic.ts";
import { type Domain, leadsToMembers, routeSpec, shownSpec } from "../../net/domain.ts";
import type { Connector } from "../../netns/health-probe.ts";
import { DOMAIN_LABEL, labelledDomains } from "../../projects/labels.ts";
import { portOf } from "../../records/domains.ts";
import type { Id, ServiceRecord } from "../../records/records.ts";

const ANSWER_MS = 3000;
/** A new member usually listens within these tries. After them, each call of `follow` makes one. */
const [FIRST_TRIES, TRY_MS] = [10, 300];
const AGAIN_MS = 10_000;

export interface Asked {
  readonly id: Id;
  readonly name: string;
  readonly namespacePath: string;
  readonly address: string;
  readonly isServing: boolean;
}

/** `swapped`: it speaks HTTPS instead of HTTP, or the reverse. `foreign`: it speaks neither. */
type Verdict = "fits" | "swapped" | "foreign";

/** `foreign`: the server has sent something that is no HTTP. `silent`: no answer in time. */
type Outcome = "works" | "fails" | "foreign" | "silent";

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
function outcomeOn(socket: Socket, ask: (resolve: (outcome: Outcome) => void) => void): Promise<Outcome> {
  return new Promise<Outcome>((resolve) => {
    setTimeout(() => resolve("silent"), ANSWER_MS).unref();
    socket.on("error", () => resolve("fails"));
    ask(resolve);
  }).finally(() => socket.destroy());
}

/** Node's code for an answer that doesn't begin with "HTTP/". Caddy accepts some of the answers that get its other codes. */
const NOT_HTTP = "HPE_INVALID_CONSTANT";

/** At a port for HTTPS, Go and nginx answer a plain request with 400, and Proxmox with a redirect to the same page. */
function tryPlain(socket: Socket, host: string): Promise<Outcome> {
  const headers = { host, "x-forwarded-proto": "https", "user-agent": "weft-health-check", connection: "close" };
  return outcomeOn(socket, (resolve) => {
    const call = request({ createConnection: () => socket, method: "HEAD", headers }, ({ statusCode, headers: { location = "" } }) =>
      resolve(statusCode === 400 || /^https:\/\/[^/]+\/?$/.test(location) ? "fails" : "works"),
    );
    call.on("error", ({ code }: NodeJS.ErrnoException) => resolve(code === NOT_HTTP ? "foreign" : "fails")).end();
  });
}

function tryTls(socket: Socket, servername: string): Promise<Outcome> {
  return outcomeOn(socket, (resolve) => {
    const secure = process.getBuiltinModule("node:tls").connect({ socket, servername, rejectUnauthorized: false });
    secure.on("secureConnect", () => resolve("works")).on("error", () => resolve("fails"));
  });
}

/**
 * A member that fails in its domain's way needs further evidence against it, because a web server may close the connection of a request
 * that it dislikes. After that, only success in its domain's way counts.
 */
async function verdictOf(connect: Connect, { name, protocol }: Domain, before: Verdict | null): Promise<Verdict> {
  const host = name.replace("*", "www");
  const tryOwn = protocol === "https" ? tryTls : tryPlain;
  const tryOther = protocol === "https" ? tryPlain : tryTls;
  const own = await tryOwn(await connect(), host);
  if (own === "works") return "fits";
  if (before !== null && before !== "fits") return before;
  if (own === "silent") return "fits";
  const other = await tryOther(await connect(), host);
  if (other === "works") return "swapped";
  return own === "foreign" || other === "foreign" ? "foreign" : "fits";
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
  #findings = new Map<string, Finding>();

  constructor(native: Connector, nowMs: () => number = () => performance.now()) {
    this.#native = native;
    this.#nowMs = nowMs;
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
      found = await verdictOf(connect, domain, found).catch(() => found);
      if (found === "fits" || (found !== null && domain.protocol !== "https")) break;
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
      const isPlain = domain.protocol === "https";
      const changed: Domain = { ...domain, port, protocol: isPlain ? "http" : "https" };
      const advice = labelledDomains(service).includes(domain)
        ? remedy`use ${label(
            DOMAIN_LABEL,
            labelledDomains(service)
              .map((one) => shownSpec(one === domain ? changed : one))
              .join(","),
          )}`
        : remedy`run ${command(`weft service update --domain-add ${routeSpec(changed)} ${service.name}`)}`;
      return warn`sandbox ${finding.member} speaks ${isPlain ? "plain HTTP" : "HTTPS"} at port ${port}: ${advice}`;
    }
    return null;
  }
}
