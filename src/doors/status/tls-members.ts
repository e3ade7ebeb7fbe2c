// Finds members on this host that speak HTTPS although their domain lacks the option `https`, or the reverse. Their port is open, so
// nothing else explains what visitors get.
//
// Each member is asked once, from its own namespace, and first as its domain says. So one that fits gets no bytes that it can't read. One
// that doesn't fit is asked again, because a server may listen before it is ready for TLS, as Traefik does.
import { request } from "node:http";
import { Socket } from "node:net";
import { setTimeout as pause } from "node:timers/promises";
import { command, type Diagnostic, diagnostic, label, remedy } from "../../diagnostics/diagnostic.ts";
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

interface Finding {
  readonly member: string;
  readonly port: number;
  isAsking: boolean;
  /** Null: it hasn't answered yet. */
  fits: boolean | null;
  askedAtMs: number;
}

type Connect = () => Promise<Socket>;

/** Null: no answer in time. The socket is closed afterwards. */
function outcomeOn(socket: Socket, ask: (resolve: (isGood: boolean) => void) => void): Promise<boolean | null> {
  return new Promise<boolean | null>((resolve) => {
    setTimeout(() => resolve(null), ANSWER_MS).unref();
    socket.on("error", () => resolve(false));
    ask(resolve);
  }).finally(() => socket.destroy());
}

/** At a port for HTTPS, Go and nginx answer a plain request with 400, and Proxmox with a redirect to the same page. */
function speaksPlain(socket: Socket, host: string): Promise<boolean | null> {
  const headers = { host, "x-forwarded-proto": "https", "user-agent": "weft-health-check", connection: "close" };
  return outcomeOn(socket, (resolve) => {
    const call = request({ createConnection: () => socket, method: "HEAD", headers }, ({ statusCode, headers: { location = "" } }) =>
      resolve(statusCode !== 400 && !/^https:\/\/[^/]+\/?$/.test(location)),
    );
    call.on("error", () => resolve(false)).end();
  });
}

function speaksTls(socket: Socket, servername: string): Promise<boolean | null> {
  return outcomeOn(socket, (resolve) => {
    const secure = process.getBuiltinModule("node:tls").connect({ socket, servername, rejectUnauthorized: false });
    secure.on("secureConnect", () => resolve(true)).on("error", () => resolve(false));
  });
}

/** A member only doesn't fit if it fails in its domain's way and succeeds in the other. After that, only success in its way counts. */
async function fits(connect: Connect, { name, protocol }: Domain, before: boolean | null): Promise<boolean> {
  const host = name.replace("*", "www");
  const [own, other] = protocol === "https" ? [speaksTls, speaksPlain] : [speaksPlain, speaksTls];
  if (before === false) return (await own(await connect(), host)) === true;
  return (await own(await connect(), host)) !== false || (await other(await connect(), host)) !== true;
}

/** The first domain for each port of the members. */
const byPort = (service: ServiceRecord): Map<string, Domain> =>
  new Map(
    (service.domains ?? [])
      .filter((domain) => leadsToMembers(domain) && domain.protocol !== "h2c")
      .reverse()
      .map((domain) => [`${portOf(service, domain)} ${domain.protocol}`, domain]),
  );

export class TlsMembers {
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
          const finding = known ?? { member: member.name, port, isAsking: false, fits: null, askedAtMs: 0 };
          findings.set(key, finding);
          const isDue = finding.fits === null || (!finding.fits && this.#nowMs() - finding.askedAtMs >= AGAIN_MS);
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
    let found = finding.fits;
    for (let left = tries; left > 0; left--) {
      if (left < tries) await pause(TRY_MS, undefined, { ref: false });
      found = await fits(connect, domain, found).catch(() => found);
      if (found === true || (found === false && domain.protocol !== "https")) break;
    }
    finding.fits = found;
    finding.isAsking = false;
  }

  /** What is wrong with the member at this port, with the remedy. Null: nothing is known to be. */
  mismatch(service: ServiceRecord, member: Id, port: number): Diagnostic | null {
    for (const [target, domain] of byPort(service)) {
      const finding = this.#findings.get(`${member} ${target}`);
      if (finding?.port !== port || finding.fits !== false) continue;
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
      const warn = diagnostic("domain-protocol", finding.member);
      return warn`sandbox ${finding.member} speaks ${isPlain ? "plain HTTP" : "HTTPS"} at port ${port}: ${advice}`;
    }
    return null;
  }
}
