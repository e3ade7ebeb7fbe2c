// The listening sockets of a portable host's published ports, one for each address and port. Changes happen one at a time.
import { once } from "node:events";
import { createServer, type Server, type Socket } from "node:net";
import { addressInUse, exhausted, forbidden, orNull, unavailable } from "../../base/errors.ts";
import { SerialQueue } from "../../base/serial-queue.ts";
import { someOf } from "../../base/text.ts";
import { type Diagnostic, diagnostic, remedy } from "../../diagnostics/diagnostic.ts";
import type { HostPort } from "../../nat/types.ts";
import { ANYWHERE, bracketed, isIpv6 } from "../../net/text.ts";
import { addressesAtRisk, PortGuard, wouldSharePort } from "../../system/busy-ports.ts";
import type { Place } from "../../tcp/errors.ts";
import type { Budget } from "../relay/flows.ts";

/** Returns a text such as "[::1]:8080". */
export const placeText = ({ address, port }: Place): string => `${bracketed(address)}:${port}`;

/** Returns each port of the range. */
export const placesOf = ({ hostAddress, hostPort, count }: HostPort): Place[] =>
  Array.from({ length: count }, (_, n) => ({ address: hostAddress, port: hostPort + n }));

function explain(place: Place, { code, message }: Partial<NodeJS.ErrnoException>): Error {
  const what = `failed to bind host port ${placeText(place)}/tcp`;
  if (code === "EADDRINUSE")
    return addressInUse(`${what}: address already in use: stop the program that listens there, or choose another port`);
  if (code === "EADDRNOTAVAIL") return addressInUse(`${what}: cannot assign requested address: use an address of this host, or none`);
  if (code === "EACCES") return forbidden(`${what}: only root may listen on it: choose a port from 1024 on`);
  return unavailable(`${what}: ${message}`);
}

const overlap = (a: Place, b: Place): boolean =>
  a.port === b.port && isIpv6(a.address) === isIpv6(b.address) && [a, b].some(({ address }) => ANYWHERE.includes(address));

export class Listeners {
  readonly #budget: Budget;
  readonly #accepted: (client: Socket, place: Place) => void;
  readonly #changes = new SerialQueue();
  /** By `placeText`. A server doesn't listen if the machine lacks its IP version. */
  readonly #open = new Map<string, { readonly place: Place; readonly server: Server; readonly guard: PortGuard }>();
  /** The published ports that couldn't be opened, with the reasons. */
  readonly #closed = new Map<string, { readonly place: Place; readonly error: Error }>();
  #isOver = false;

  /** `accepted` gets sockets that allow half-open connections, and haven't read anything. */
  constructor(budget: Budget, accepted: (client: Socket, place: Place) => void) {
    this.#budget = budget;
    this.#accepted = accepted;
  }

  /** Listens on the ports until the next `follow` without them. Throws WeftError. */
  reserve(ports: HostPort): Promise<void> {
    return this.#changes.run(async () => {
      for (const place of placesOf(ports)) {
        if (this.#open.has(placeText(place))) continue;
        // The controller only asks for such a port if it replaces the other one.
        for (const [key, other] of this.#open) if (overlap(place, other.place)) this.#release(key);
        await this.#listen(place);
      }
    });
  }

  /** Listens on exactly these ports, as far as possible. `warning` has the others. */
  follow(places: readonly Place[]): Promise<void> {
    return this.#changes.run(async () => {
      const wanted = new Map(places.map((place) => [placeText(place), place]));
      for (const key of this.#open.keys()) if (!wanted.has(key)) this.#release(key);
      for (const key of this.#closed.keys()) if (!wanted.has(key)) this.#closed.delete(key);
      for (const place of wanted.values()) await this.#try(place);
    });
  }

  /** Opens the ports that couldn't be opened, if they are free now, and guards the open ones at the machine's new addresses. */
  retry(): Promise<void> {
    return this.#changes.run(async () => {
      for (const { place } of [...this.#closed.values()]) await this.#try(place);
      const addresses = this.#open.size === 0 ? null : orNull(addressesAtRisk);
      if (addresses !== null) for (const { guard } of this.#open.values()) await guard.follow(addresses);
    });
  }

  get warning(): Diagnostic | null {
    const [first] = this.#closed.values();
    if (first === undefined) return null;
    const advice = remedy`Weft opens a port as soon as it can; or else publish another one`;
    return diagnostic("portable-port-closed")`published ports are closed (${someOf([...this.#closed.keys()])}): ${first.error}. ${advice}`;
  }

  close(): Promise<void> {
    this.#isOver = true;
    return this.follow([]);
  }

  async #try(place: Place): Promise<void> {
    try {
      if (!this.#open.has(placeText(place))) await this.#listen(place);
      this.#closed.delete(placeText(place));
    } catch (error) {
      this.#closed.set(placeText(place), { place, error: error as Error });
    }
  }

  async #listen(place: Place): Promise<void> {
    const { address, port } = place;
    const { most, used } = this.#budget;
    if (this.#isOver) throw unavailable("the daemon is stopping");
    if (used >= most)
      throw exhausted(`failed to bind host port ${placeText(place)}/tcp: a portable host listens on at most ${most} ports: publish fewer`);
    if (await wouldSharePort([address], port)) throw explain(place, { code: "EADDRINUSE" });
    const create = (): Server => createServer({ allowHalfOpen: true, pauseOnConnect: true }, (client) => this.#accepted(client, place));
    // A client that can't be accepted only concerns that client.
    const server = create().on("error", () => {});
    try {
      await once(server.listen({ host: address, port, ipv6Only: isIpv6(address), exclusive: true }), "listening");
    } catch (error) {
      const lacksIpv6 = address === "::" && (error as NodeJS.ErrnoException).code === "EAFNOSUPPORT";
      if (!lacksIpv6) throw explain(place, error as Error);
    }
    const guard = new PortGuard(address, port, create);
    this.#open.set(placeText(place), { place, server, guard });
    this.#budget.used++;
    await guard.follow(orNull(addressesAtRisk) ?? []);
  }

  /** The port is free at once. Its connections stay. */
  #release(key: string): void {
    const { server, guard } = this.#open.get(key)!;
    server.close();
    guard.close();
    this.#open.delete(key);
    this.#budget.used--;
  }
}
