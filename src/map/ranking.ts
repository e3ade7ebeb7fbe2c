// Says which calls tell a user most, because a card or a list only has room for a few. A feed reader has hundreds of servers on port 443,
// and a torrent client hundreds of addresses. So a call counts for more, the fewer calls like it its client makes.
import type { Call } from "./call.ts";
import { isAddress, isPublicAddress } from "./parties.ts";

/** A client with more public addresses than this talks to whoever is there, as in BitTorrent. */
const SWARM_MIN = 20;
/** So few addresses of a swarm can still be exceptions. */
const EXCEPTIONS_MAX = 3;
/** Another server is routine for a client that has more than this on the same port. */
const RARE_MAX = 10;

const portOf = ({ protocol, port }: Call): string => `${protocol} ${port}`;

/** The calls to a swarm, except for the few with a port of their own, and the few that have caused a notice. */
function swarmOf(calls: readonly Call[]): Call[] {
  if (new Set(calls.map(({ to }) => to)).size <= SWARM_MIN) return [];
  const alone = [...Map.groupBy(calls, portOf).values()].flatMap((same) => (same.length === 1 ? same : []));
  const noticed = calls.filter(({ row }) => row?.noticedAt);
  const exceptions = [alone, noticed].flatMap((some) => (some.length <= EXCEPTIONS_MAX ? some : []));
  return calls.filter((call) => !exceptions.includes(call));
}

/** Sets `alike` and `isInSwarm`. Peers of a swarm come and go, so it only fails if all of them do. */
export function compareWithOthers(calls: readonly Call[]): void {
  const clientOf = ({ from, state }: Call): string => `${from.name}\n${state === "refused"}`;
  for (const same of Map.groupBy(calls, (call) => `${clientOf(call)} ${portOf(call)} ${isAddress(call.to)}`).values())
    for (const call of same) call.alike = same.length;
  const bare = calls.filter(({ to }) => isPublicAddress(to));
  for (const swarm of Array.from(Map.groupBy(bare, clientOf).values(), swarmOf)) {
    // The peers that work may have given way in the history, and share its row for the internet.
    const shared = calls.filter(({ from, row }) => from === swarm[0]?.from && row?.peerKind === "internet");
    const works = [...swarm, ...shared].some(({ state, hasWorked }) => state !== "failed" && hasWorked);
    for (const call of swarm) {
      call.isInSwarm = true;
      if (works && call.state === "failed") call.state = "ok";
    }
  }
}

/** Reports whether its client makes few calls like it. */
export const isRare = ({ alike, isInSwarm }: Call): boolean => alike <= RARE_MAX && !isInSwarm;

/** Reports whether it is new, and the history has told the user of it. */
export const isNoticed = ({ row, isInSwarm }: Call): boolean => row?.isNew === true && row.noticedAt !== "" && !isInSwarm;

const levelOf = (call: Call): number => (isRare(call) ? 0 : isNoticed(call) ? 1 : call.isInSwarm ? 3 : 2);

/** Known calls keep their order. */
const amongNew = (a: Call, b: Call): number =>
  a.row?.isNew && b.row?.isNew ? a.alike - b.alike || Date.parse(b.row.firstAt) - Date.parse(a.row.firstAt) : 0;

/** Sorts rare calls first and swarms last. Within those, new comes before known, domains before addresses, and the rarest first. */
export const byRank = (a: Call, b: Call): number =>
  levelOf(a) - levelOf(b) ||
  Number(b.row?.isNew === true) - Number(a.row?.isNew === true) ||
  Number(isAddress(a.to)) - Number(isAddress(b.to)) ||
  amongNew(a, b);
