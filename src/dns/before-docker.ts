// Decides who answers a query in a container of Docker that has no allowlist. A name that Docker gives a local container keeps its meaning.
//
//   a name that Weft doesn't know               ─> Docker, so `dns:`, links and networks of other drivers work as without Weft
//   the name or alias of a local container      ─> Docker
//   Weft's other names: services, other hosts'  ─> Weft, after it has asked Docker's API who the container's neighbours are
//     containers, sandboxes
//   a name of the client's Compose project      ─> Weft, if Docker would also answer with another project's containers (project-view.ts)
import { encodeAnswer } from "./answer.ts";
import type { DockerResolver } from "./docker-resolver.ts";
import { CLASS, isBad, parseQuery, type Query, RCODE, rcodeOf, UDP_BYTES_MIN } from "./message.ts";
import type { Resolver } from "./resolver.ts";
import type { Answering } from "./server.ts";
import { findAddress, type Host, type NetworkNames } from "./zone.ts";

/** Docker answers its own names at once, and asks other servers for the rest. */
const OWN_NAME_MS = 500;

export interface BeforeDockerOptions {
  readonly docker: Pick<DockerResolver, "ask">;
  /** The names on Weft's networks. Null: the container has ended. */
  networks(): readonly NetworkNames[] | null;
  /** Knows only those. */
  readonly own: Pick<Resolver, "answerLocally">;
  /** Also knows what `learn` has found out. */
  readonly informed: Pick<Resolver, "answerLocally">;
  /** Reports whether Docker has told who the neighbours are. */
  learn(): Promise<boolean>;
  /** Reports whether Docker's answer would lead out of the client's project. */
  isContested?(name: string): boolean;
}

export function beforeDocker({ docker, networks, own, informed, learn, isContested }: BeforeDockerOptions): Answering {
  const passed = async (query: Query, bytes: Uint8Array, overTcp: boolean): Promise<Uint8Array> =>
    (await docker.ask(bytes, overTcp)) ?? encodeAnswer(query, RCODE.SERVFAIL, 0, [], [], UDP_BYTES_MIN);

  const known = async (query: Query, bytes: Uint8Array, overTcp: boolean, isDockers: boolean): Promise<Uint8Array | null> => {
    if (isDockers || !((await learn()) || isContested?.(query.name))) {
      const answer = await docker.ask(bytes, overTcp, OWN_NAME_MS);
      if (answer !== null && rcodeOf(answer) === RCODE.NOERROR) return answer;
    }
    return networks() === null ? null : (informed.answerLocally(query, overTcp) ?? (await passed(query, bytes, overTcp)));
  };

  return {
    answer(bytes, overTcp) {
      const [query, names] = [parseQuery(bytes), networks()];
      if (query === null || names === null) return null;
      if (isBad(query)) return docker.ask(bytes, overTcp);
      // In db.NETWORK, only Docker may know what the network is called.
      const isOwn = (): boolean => own.answerLocally(query, overTcp) !== null || isContested?.(query.name.split(".")[0]!) === true;
      if (query.class !== CLASS.IN || !isOwn()) return passed(query, bytes, overTcp);
      return known(query, bytes, overTcp, isOfDocker(names, query.name));
    },
  };
}

/**
 * Holds queries for names without dots while neighbours start. A neighbour's name may be about to lead to a VIP, and programs such as nginx
 * keep their first answer for good.
 */
export const afterNeighbours = (resolver: Answering, awaitNeighbours: () => Promise<void> | null): Answering => ({
  answer(bytes, overTcp) {
    const started = awaitNeighbours();
    const query = started && parseQuery(bytes);
    if (!started || !query || isBad(query) || query.name.includes(".")) return resolver.answer(bytes, overTcp);
    return started.then(() => resolver.answer(bytes, overTcp));
  },
});

/** Turns "no such name" into SERVFAIL, which programs neither cache nor take for final. */
export async function withoutDenial(bytes: Uint8Array, answering: ReturnType<Answering["answer"]>): Promise<Uint8Array | null> {
  const [query, answer] = [parseQuery(bytes), await answering];
  if (query === null || isBad(query) || answer === null || rcodeOf(answer) !== RCODE.NXDOMAIN) return answer;
  return encodeAnswer(query, RCODE.SERVFAIL, 0, [], [], UDP_BYTES_MIN);
}

function isOfDocker(networks: readonly NetworkNames[], name: string): boolean {
  const hosts = networks.flatMap((one) => one.hosts.get(name) ?? []);
  if (hosts.length === 0) return findAddress(networks, name)?.dockerNames !== undefined;
  return areOfDocker(hosts, name);
}

/** Reports whether Docker's resolver answers for the hosts that have this name. */
export const areOfDocker = (hosts: readonly Host[], name: string): boolean =>
  hosts.every(({ members }) => members === undefined) && hosts.some(({ dockerNames }) => dockerNames?.includes(name));
