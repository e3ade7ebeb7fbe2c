// Finds a manager by a DNS name when its address has changed, as with dynamic DNS. It can't call a host behind a NAT to say so, and if all
// hosts are like that, it doesn't even know: then this host tells it where it was reached.
import type { Timers } from "../../base/clock.ts";
import { ignore, type Job, job } from "../../base/jobs.ts";
import { tryParseAddress } from "../../net/address.ts";
import type { Identity } from "../../trust/credentials.ts";
import { managerAt } from "../manager-place.ts";
import { nearFamilyFirst, placeOf, placesOf } from "../node-places.ts";
import type { Replica } from "../replica.ts";
import type { CurrentHost, LocatingWire } from "../wire.ts";
import type { Session } from "./session.ts";

export interface ManagerNamesOptions {
  readonly wire: LocatingWire;
  readonly replica: Replica;
  readonly session: Pick<Session, "state" | "follows">;
  readonly located: () => CurrentHost;
  readonly identity: () => Identity;
  /** The names by which this host has joined: "db-1.example:7946". */
  readonly joinedBy: readonly string[];
  /** A manager answers at the place. */
  readonly found: (place: string) => void;
  readonly timers: Timers;
}

const LOOK_MS = 5000;

export function followManagerNames(options: ManagerNamesOptions): Job {
  const { session, timers } = options;
  const look = (): Promise<void> =>
    session.state === "following" ? report(options) : session.state === "removed" ? NOTHING : seek(options);
  return job("manager-names", look, { everyMs: LOOK_MS, failed: ignore, timers });
}

const NOTHING = Promise.resolve();

async function seek({ wire, replica, located, identity, joinedBy, found, session }: ManagerNamesOptions): Promise<void> {
  const own = located();
  const managers = [...replica.managers.values()].filter(({ id }) => id !== own.id);
  const advertised = managers.flatMap((node) => (node.public?.name === undefined ? [] : `${node.public.name}:${node.public.clusterPort}`));
  // The session tries these anyway.
  const known = new Set(managers.flatMap((node) => placesOf(node, own)));
  const resolve = async (name: string): Promise<string[]> => {
    const { host, port } = managerAt(name, own.clusterPort);
    return (await wire.resolve(host)).flatMap((address) =>
      own.addresses.includes(address) ? [] : placeOf({ address, clusterPort: port }),
    );
  };
  const places = (await Promise.all([...new Set([...joinedBy, ...advertised])].map(resolve))).flat().filter((place) => !known.has(place));
  const answers = await Promise.all(places.map((place) => wire.answers(place, identity, "manager")));
  const [place] = nearFamilyFirst(
    places.filter((_, index) => answers[index]),
    own.addresses,
  );
  if (place !== undefined && session.state !== "following") found(place);
}

/** Tells the manager where this host has reached it, if no manager answers where the rows say. */
async function report({ wire, replica, session, located, identity }: ManagerNamesOptions): Promise<void> {
  const { follows } = session;
  const own = located();
  const managers = [...replica.managers.values()];
  if (managers.some((node) => node.id === own.id || placesOf(node, own).includes(follows))) return;
  if (managers.every((node) => node.public === undefined)) return;
  const answers = managers.flatMap((node) => placesOf(node, own).map((place) => wire.answers(place, identity, node.id)));
  if ((await Promise.all(answers)).includes(true)) return;
  const { host, port } = managerAt(follows, own.clusterPort);
  const [address] = tryParseAddress(host) === null ? await wire.resolve(host) : [host];
  if (address !== undefined)
    await wire.locate(follows, identity, "manager", { port: 0, known: "", places: [], reached: { address, clusterPort: port } });
}
