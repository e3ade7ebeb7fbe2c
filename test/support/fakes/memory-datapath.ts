// The data path's fake. It keeps declarations, refuses what the real one would refuse, makes one change at a time, and creates TAPs in the fake kernel.
// A new one with the same kernel is like a restarted daemon: its tables are empty, but the TAPs exist.

import { unavailable } from "../../../src/base/errors.ts";
import { SerialQueue } from "../../../src/base/serial-queue.ts";
import type { BackendEntry, LimitedConnection } from "../../../src/datapath/datapath-api.ts";
import {
  type Datapath,
  type Declaration,
  type DeclareOptions,
  domainOf,
  type PortDeclaration,
  type RuleDeclaration,
  type TapPortDeclaration,
} from "../../../src/datapath/declarations.ts";
import { RULE_MAX } from "../../../wasm/shared/limits.ts";
import type { MemoryNamespaces } from "./memory-namespaces.ts";

export class MemoryDatapath implements Datapath {
  readonly declared = new Map<string, Declaration>();
  /** What `dumpBackends` returns. */
  backends: BackendEntry[] = [];
  /** How many rules the engine has room for. */
  rulesMax = RULE_MAX;
  /** What `dumpRemotes` returns. */
  connections: LimitedConnection[] = [];
  /** Called before each change with "declare <owner>" or "withdraw <owner>". Throws to make the change fail. */
  onChange: (what: string) => void | Promise<void> = () => {};
  readonly #namespaces: MemoryNamespaces;
  readonly #queue = new SerialQueue();
  /** What is declared in the current step. */
  #step: ReadonlyMap<string, Declaration | null> = new Map();

  constructor(namespaces: MemoryNamespaces) {
    this.#namespaces = namespaces;
  }

  declare(owner: string, declaration: Declaration): Promise<void> {
    return this.#queue.run(() => this.#declare(owner, declaration));
  }

  withdraw(owner: string): Promise<void> {
    return this.#queue.run(() => this.#withdraw(owner));
  }

  declareAll(declarations: ReadonlyMap<string, Declaration | null>, { opened }: DeclareOptions = {}): Promise<ReadonlyMap<string, Error>> {
    return this.#queue.run(async () => {
      const failures = await this.#declareAll(declarations);
      if (failures.size < declarations.size) opened?.();
      return failures;
    });
  }

  async #declare(owner: string, declaration: Declaration): Promise<void> {
    await this.onChange(`declare ${owner}`);
    this.#refuse(owner, declaration);
    const before = this.declared.get(owner);
    this.declared.set(owner, declaration);
    for (const port of taps(declaration.ports)) this.#namespaces.addLink(port.namespacePath, port.interfaceName);
    this.#closePorts(before?.ports ?? [], declaration.ports ?? []);
  }

  async #withdraw(owner: string): Promise<void> {
    await this.onChange(`withdraw ${owner}`);
    const before = this.declared.get(owner);
    this.#refuseFaults(owner, {});
    const links = [...this.declared].filter(([name]) => name !== owner).flatMap(([, other]) => linksOf(other));
    for (const { id } of before?.ports ?? []) {
      if (links.some(({ client, port }) => client === id || port === id)) throw unavailable(`a link stands on port ${id}`);
    }
    this.declared.delete(owner);
    this.#closePorts(before?.ports ?? [], []);
  }

  async #declareAll(declarations: ReadonlyMap<string, Declaration | null>): Promise<ReadonlyMap<string, Error>> {
    const failures = new Map<string, Error>();
    this.#step = declarations;
    // Checks domains first, because owners can come in any order.
    const ordered = [...declarations].sort(([, a], [, b]) => (b?.domains?.length ?? 0) - (a?.domains?.length ?? 0));
    for (const [owner, declaration] of ordered) {
      try {
        await (declaration === null ? this.#withdraw(owner) : this.#declare(owner, declaration));
      } catch (error) {
        failures.set(owner, error as Error);
      }
    }
    this.#step = new Map();
    return failures;
  }

  isLimited(port: string): boolean {
    return this.all("limits").some((limit) => limit.port === port);
  }

  freeRules(): number {
    return this.rulesMax - this.all("rules").length;
  }

  async dumpRemotes(): Promise<ReadonlyMap<string, ReadonlySet<string>>> {
    const of = (port: string): Set<string> => new Set(this.connections.flatMap((one) => (one.port === port ? one.remote : [])));
    return new Map(this.connections.map(({ port }) => [port, of(port)]));
  }

  async adoptConnections(connections: readonly LimitedConnection[]): Promise<void> {
    this.connections.push(...connections);
  }

  async dumpBackends(): Promise<readonly BackendEntry[]> {
    return this.backends;
  }

  all<K extends keyof Declaration>(kind: K): NonNullable<Declaration[K]>[number][] {
    return [...this.declared.values()].flatMap((declaration) => (declaration[kind] ?? []) as NonNullable<Declaration[K]>[number][]);
  }

  /** Returns the declarations of all owners. */
  get taps(): TapPortDeclaration[] {
    return taps(this.all("ports"));
  }

  #refuse(owner: string, declaration: Declaration): void {
    const others = [...this.declared].filter(([name]) => name !== owner).map(([, other]) => other);
    const everything = [...others, declaration];
    const domains = everything.flatMap((one) => one.domains ?? []);
    const ports = everything.flatMap((one) => taps(one.ports));
    refuseTwins(domains.filter(({ id }) => !id.startsWith("parent/")).map(({ id }) => `domain ${id}`));
    refuseTwins(domains.filter(({ vni }) => vni !== null).map(({ vni }) => `VNI ${vni}`));
    refuseTwins(ports.map(({ id }) => `port ${id}`));
    refuseTwins(ports.map(({ namespacePath, interfaceName }) => `interface ${interfaceName} in ${namespacePath}`));
    refuseTwins(everything.flatMap((one) => one.fdb ?? []).map(({ domain, mac }) => `MAC ${mac} in ${domain}`));
    const known = new Set(domains.map(({ id }) => id));
    const places = (declaration.ports ?? []).map(domainOf).filter((domain) => domain !== null);
    for (const { domain } of [
      ...places.map((domain) => ({ domain })),
      ...(declaration.fdb ?? []),
      ...(declaration.neighbors ?? []),
      ...(declaration.vteps ?? []),
      ...(declaration.vips ?? []),
    ]) {
      if (!known.has(domain)) throw unavailable(`domain ${domain} is not declared`);
    }
    this.#refuseFaults(owner, declaration);
    const vips = everything.flatMap((one) => one.vips ?? []).map(({ domain, address }) => `VIP ${address} in ${domain}`);
    refuseTwins(vips);
    for (const { domain, vip } of declaration.backends ?? []) {
      if (!vips.includes(`VIP ${vip} in ${domain}`)) throw unavailable(`VIP ${vip} is not declared`);
    }
    const standing = new Set(ports.map(({ id }) => id));
    for (const { client, port } of everything.flatMap(linksOf)) {
      if (!standing.has(client!) || !standing.has(port!))
        throw unavailable(`a link is for port ${client} or ${port}, which is not declared`);
    }
    for (const port of taps(declaration.ports)) {
      if (Buffer.byteLength(port.interfaceName) > 15) throw unavailable(`interface name ${port.interfaceName} is too long`);
      if (!this.#namespaces.byPath.has(port.namespacePath)) throw unavailable(`${port.namespacePath} is not a network namespace`);
    }
  }

  /** A port or domain can't go as long as a fault names it after the step. */
  #refuseFaults(owner: string, declaration: Declaration): void {
    const all = new Map([...this.declared, ...this.#step, [owner, declaration] as const]);
    const after = [...all.values()].filter((one) => one !== null);
    const sides = after.flatMap((one) => one.faultSides ?? []);
    const remotes = after.flatMap((one) => one.faultRemotes ?? []);
    if (sides.length === 0 && remotes.length === 0) return;
    const ports = new Set(after.flatMap((one) => (one.ports ?? []).map(({ id }) => id)));
    const domains = new Set(after.flatMap((one) => (one.domains ?? []).map(({ id }) => id)));
    for (const { fault, port } of sides)
      if (!ports.has(port)) throw unavailable(`fault ${fault} is for port ${port}, which is not declared`);
    for (const { domain } of remotes) if (!domains.has(domain)) throw unavailable(`a fault is for domain ${domain}, which is not declared`);
  }

  #closePorts(before: readonly PortDeclaration[], after: readonly PortDeclaration[]): void {
    for (const port of taps(before)) {
      if (!after.some(({ id }) => id === port.id)) this.#namespaces.deleteLink(port.namespacePath, port.interfaceName);
    }
  }
}

const taps = (ports: readonly PortDeclaration[] = []): TapPortDeclaration[] => ports.filter((port) => port.kind === "tap");

const linksOf = ({ rules = [] }: Declaration): readonly RuleDeclaration[] => rules.filter(({ client }) => client !== undefined);

function refuseTwins(names: readonly string[]): void {
  const seen = new Set<string>();
  for (const name of names) {
    if (seen.has(name)) throw unavailable(`${name} is declared twice`);
    seen.add(name);
  }
}
