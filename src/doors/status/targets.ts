// Whether the ports that domains name with `to=` accept the door's connections. They have no members, so nothing else tells.
import { closeSync } from "node:fs";
import { type Domain, HOST, targetText } from "../../net/domain.ts";
import type { Connector } from "../../netns/health-probe.ts";

const ANSWER_MS = 2000;
/** A server that answers is asked less often, because some log each connection. */
const AGAIN_MS = 30_000;

export interface Target extends Pick<Domain, "to" | "port"> {
  /** What the door connects to. */
  readonly address: string;
  /** The host's interface to the door. A rule without it would let others past the domain's restrictions. */
  readonly gateway: string;
}

interface Finding {
  /** Null: it accepts connections. */
  failure: string | null;
  atMs: number;
  isAsking: boolean;
}

const UNASKED = "the front door hasn't connected to it yet";

function explained(target: Target, { code }: NodeJS.ErrnoException): string {
  const isRefused = code === "ECONNREFUSED";
  const listen = `start the server, and let it listen on ${target.to === HOST ? "all addresses, not only on 127.0.0.1" : "that address"}`;
  const open =
    target.to === HOST
      ? `open that port to it in the host's firewall, as with \`ufw allow in on ${target.gateway} to any port ${target.port} proto tcp\``
      : "check the address, and the firewall of that machine";
  return `${targetText(target)} ${isRefused ? `refuses the front door's connections: ${listen}` : `doesn't answer the front door: ${open}`}`;
}

export class Targets {
  readonly #native: Connector;
  #findings = new Map<string, Finding>();

  constructor(native: Connector) {
    this.#native = native;
  }

  /** Starts to connect to those that are due, from the door's namespace. Forgets all others. */
  follow(namespacePath: string | undefined, targets: readonly Target[]): void {
    const before = this.#findings;
    this.#findings = new Map();
    if (namespacePath === undefined) return;
    for (const target of targets) {
      const key = targetText(target);
      const finding = this.#findings.getOrInsertComputed(key, () => before.get(key) ?? { failure: UNASKED, atMs: 0, isAsking: false });
      if (!finding.isAsking && (finding.failure !== null || performance.now() - finding.atMs >= AGAIN_MS))
        void this.#ask(namespacePath, target, finding);
    }
  }

  async #ask(namespacePath: string, target: Target, finding: Finding): Promise<void> {
    finding.isAsking = true;
    try {
      closeSync(await this.#native.connectTcp(namespacePath, target.address, target.port!, ANSWER_MS));
      finding.failure = null;
    } catch (error) {
      finding.failure = explained(target, error as Error);
    }
    Object.assign(finding, { atMs: performance.now(), isAsking: false });
  }

  /** Why the door can't connect. Null: it can. */
  whyUnanswered(domain: Domain): string | null {
    const finding = this.#findings.get(targetText(domain));
    return finding === undefined ? UNASKED : finding.failure;
  }
}
