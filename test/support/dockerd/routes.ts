// The IPv4 default routes of a simulated container, and its table weft_closed. Docker and the container's programs change the routes as the
// kernel allows. Weft's calls do what native/src/netlink/containers.rs and closing.rs do.
import type { ContainerLayout } from "../../../src/netns/container-kernel.ts";

type Wanted = ContainerLayout["routes"];

export interface SimRoute {
  /** Of its interface. */
  readonly mac: string;
  readonly gateway: string | null;
  readonly metric: number;
}

export const TUNNEL = "tun0";
/** The kernel's default, which Docker and `ip route replace` use. */
const USUAL = 0;
const YIELDED = 1;
const SET_ASIDE = 1087;

export class SimRoutes {
  /** Sorted by metric, so the first one carries the traffic. */
  all: readonly SimRoute[] = [];
  /** The MACs of the interfaces that are up. */
  readonly up = new Set<string>();
  /** The MACs of those that the table leaves open. Null: there is no table. */
  #open: readonly string[] | null = null;

  get hasTable(): boolean {
    return this.#open !== null;
  }

  /** Reports whether the interface carries packets. */
  isOpen(mac: string): boolean {
    return this.up.has(mac) && (this.#open?.includes(mac) ?? true);
  }

  /** What an earlier call has closed stays closed. */
  close(isWhole: boolean): void {
    this.#open = isWhole ? [] : [...this.up].filter((mac) => this.isOpen(mac));
  }

  open(): void {
    this.#open = null;
  }

  /** Reports whether the kernel has taken the route. It refuses a second one with the same metric. */
  add(route: SimRoute): boolean {
    if (!this.up.has(route.mac) && route.mac !== TUNNEL) throw new Error(`no route to gateway ${route.gateway}`);
    if (this.all.some(({ metric }) => metric === route.metric)) return false;
    this.all = [...this.all, route].sort((a, b) => a.metric - b.metric);
    return true;
  }

  delete(matches: (route: SimRoute) => boolean): void {
    this.all = this.all.filter((route) => !matches(route));
  }

  /** An interface that goes down or away takes its routes with it. */
  setDown(mac: string): void {
    this.up.delete(mac);
    this.delete((route) => route.mac === mac);
  }

  /** `ip route replace default dev tun0` */
  enterTunnel(): void {
    this.delete(({ metric }) => metric === USUAL);
    this.add({ mac: TUNNEL, gateway: null, metric: USUAL });
  }

  arrange({ routes, droppedGateways, unusedMac }: ContainerLayout): void {
    const isThere = (wanted: Wanted[number]): boolean =>
      this.all.some(({ gateway, mac }) => gateway === wanted.gateway || (wanted.isReplaceable && mac === TUNNEL));
    const missing = routes.filter((one) => !isThere(one)).map(({ mac, gateway }) => ({ mac, gateway, metric: YIELDED }));
    const blocked = missing.filter((route) => !this.add(route));
    this.delete(({ gateway }) => gateway !== null && droppedGateways.includes(gateway));
    for (const route of blocked) this.add(route);
    this.#putBack(routes);
    if (unusedMac !== undefined) this.setDown(unusedMac);
    this.open();
  }

  setMetrics(routes: Wanted): void {
    if (routes.some(({ isReplaceable }) => isReplaceable)) {
      this.#putBack(routes);
      this.open();
      return;
    }
    const usual = this.all.find(({ metric }) => metric === USUAL);
    if (usual?.mac === TUNNEL) {
      this.close(false);
      this.#setMetric(usual, SET_ASIDE);
    } else if (usual !== undefined && routes.some(({ gateway }) => gateway === usual.gateway)) this.#setMetric(usual, YIELDED);
  }

  #putBack(routes: Wanted): void {
    for (const wanted of routes.filter(({ isReplaceable }) => isReplaceable)) {
      const own = this.all.find(({ gateway }) => gateway === wanted.gateway);
      const aside = this.all.find(({ metric }) => metric === SET_ASIDE);
      if (aside !== undefined && own?.metric === USUAL) this.delete((route) => route === own);
      const route = aside ?? (own?.metric === YIELDED ? own : undefined);
      if (route !== undefined) this.#setMetric(route, USUAL);
    }
  }

  #setMetric(route: SimRoute, metric: number): void {
    if (this.add({ ...route, metric })) this.delete((one) => one === route);
  }
}
