// What the programs and clients of a simulated host's containers would notice: where packets go, and whether ports answer.
import { bareAddress } from "../../../src/net/text.ts";
import { isOfWeft, isStub, namespaceOf, type SimContainer, type SimEndpoint } from "./disk.ts";
import type { SimHost } from "./host.ts";
import { TUNNEL } from "./routes.ts";

/** A client repeats its SYN after this time, and only again two seconds later. */
const SYN_MS = 1000;

export class Traffic {
  readonly #host: SimHost;
  /** Reports whether Weft has run with a working disk since that time. */
  readonly #isCalmSince: (ms: number) => boolean;
  /** The namespaces in which a program has replaced the default route by a tunnel. */
  readonly #tunnels = new Set<string>();
  /** Those in which it did so while Weft's route had made room for a `docker network connect`. That route then stays beside it. */
  readonly #racing = new Set<string>();
  /** By their namespaces: the stubs with which containers have started. Docker doesn't wait for Weft when it adds one later. */
  readonly #firstStubs = new Map<string, SimEndpoint>();

  constructor(host: SimHost, isCalmSince: (ms: number) => boolean) {
    this.#host = host;
    this.#isCalmSince = isCalmSince;
  }

  hasTunnel(one: SimContainer): boolean {
    return this.#tunnels.has(namespaceOf(one));
  }

  beganWithStub(one: SimContainer): boolean {
    return this.#firstStubs.has(namespaceOf(one));
  }

  /** Call this when the container's program starts. A client comes at once, and a VPN client sets its route a little later. */
  started(one: SimContainer, sinceMs: number): void {
    const { kernel, time, dice, faults, dockerd } = this.#host;
    const path = namespaceOf(one);
    const { endpoints, port, lock } = one;
    const isRunning = (): boolean => one.status === "running" && kernel.namespaces.inode(path) !== null;
    const stub = endpoints.find(isStub);
    if (stub !== undefined) this.#firstStubs.set(path, stub);
    if (one.isVpn)
      time.after(dice.pick([10, 300]), () => {
        if (!isRunning()) return;
        const routes = kernel.routesIn(path);
        routes.enterTunnel();
        if (one.lock !== lock && routes.all.length > 1) this.#racing.add(path);
        this.#tunnels.add(path);
      });
    if (port === undefined) return;
    kernel.misled.delete(port);
    if (stub !== undefined && kernel.targetOf(port) === undefined) kernel.misled.set(port, bareAddress(stub.address));
    time.after(SYN_MS, () => {
      const isLeftAlone = isRunning() && one.lock === lock && dockerd.disk.isReadable;
      const problem = isLeftAlone && this.#isCalmSince(sinceMs) ? this.#portProblem(one) : null;
      if (problem !== null) faults.push(`${SYN_MS} ms after the start of ${one.name}, ${problem}`);
    });
  }

  /** No traffic passes a container's list. */
  checkConfined(one: SimContainer): void {
    const { kernel, weft, faults } = this.#host;
    if (Object.keys(one.labels ?? {}).length === 0) return;
    const routes = kernel.routesIn(namespaceOf(one));
    const open = one.endpoints.filter(({ mac }) => routes.isOpen(mac));
    if (open.some((own) => own === this.#firstStubs.get(namespaceOf(one)) && kernel.plugged.has(own.mac)))
      faults.push(`${one.name} is open on docker_gwbridge`);
    const ports = weft.datapath.taps.filter((port) => open.some(({ link }) => link === (port.movedFrom ?? port.interfaceName)));
    if (ports.some(({ id }) => !weft.datapath.isLimited(id))) faults.push(`${one.name} is open without its list`);
  }

  /** Returns what is wrong with a running container once nothing has happened for a while. */
  problems(one: SimContainer): string[] {
    const { kernel } = this.#host;
    const { hasTable } = kernel.routesIn(namespaceOf(one));
    const isPlugged = one.endpoints.some((own) => isStub(own) && kernel.plugged.has(own.mac));
    return [
      hasTable && "it is closed",
      isPlugged && "its stub is on docker_gwbridge",
      this.#routeProblem(one),
      this.#portProblem(one),
    ].flatMap((problem) => problem || []);
  }

  /** With NET_ADMIN, a second route would carry a VPN's traffic if the tunnel fails, as would one that `ip route replace` leaves. */
  #routeProblem(one: SimContainer): string | null {
    const { kernel, dockerd } = this.#host;
    const { all } = kernel.routesIn(namespaceOf(one));
    const own = dockerd.disk.isReadable ? one.endpoints.filter(isOfWeft) : [];
    const ways = this.hasTunnel(one) ? [TUNNEL] : (own.length > 0 ? own : one.endpoints).map(({ mac }) => mac);
    const counted = this.#racing.has(namespaceOf(one)) ? all.slice(0, 1) : all;
    const isReplaceable = counted.length === 1 && counted[0]!.metric === 0;
    const isRight = counted.length > 0 && counted.every(({ mac }) => ways.includes(mac)) && (isReplaceable || !one.hasNetAdmin);
    return isRight ? null : `its default routes are ${JSON.stringify(all)}`;
  }

  #portProblem(one: SimContainer): string | null {
    const { kernel, dockerd } = this.#host;
    const { port, endpoints } = one;
    // Docker's own rules lead to its bridge.
    const isOfDocker = !endpoints.some(isOfWeft) || (!dockerd.disk.isReadable && !endpoints.every(isOfWeft));
    if (port === undefined || isOfDocker) return null;
    const target = endpoints.find((own) => isOfWeft(own) && bareAddress(own.address) === kernel.targetOf(port));
    if (target === undefined) return `no rule leads port ${port} to it`;
    if (!kernel.routesIn(namespaceOf(one)).isOpen(target.mac)) return `port ${port} leads to a closed interface`;
    const isMisled = endpoints.some(
      (own) => own === this.#firstStubs.get(namespaceOf(one)) && bareAddress(own.address) === kernel.misled.get(port),
    );
    return isMisled ? `a client of port ${port} is still sent to its stub` : null;
  }
}
