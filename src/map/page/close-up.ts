// One large card for a project, a service or a server: clients at the left, services in the middle, and servers at the right.
import type { Party } from "../parties.ts";
import { byServer, groupOf, portsText } from "../questions.ts";
import type { Call, Summary } from "../summary.ts";
import { type Card, kindOf, type Peer, peerBox, serviceBox, wiresOf } from "./boxes.ts";
import { icon, make } from "./dom.ts";
import { laneRoom } from "./lanes.ts";
import { sentence } from "./parts.ts";
import { addressesOf, ranked, splitBare, tierOf } from "./peers.ts";
import { type Focus, linkTo } from "./views.ts";

const PEERS_MAX = 200;
const LANE_PX = 13;
const LANES_MAX = 20;

/** `order` has the keys of the boxes that this view has shown. New ones come last, so the others stay where they are. */
export function closeUp(summary: Summary, { title, parties, calls }: Focus, order: string[]): Card {
  const isOutside = parties[0]?.project === "";
  const services = isOutside ? [...new Set(calls.flatMap(({ from, to }) => [from, to]))].filter(({ project }) => project !== "") : parties;
  const own = new Set(services);
  const [inbound, outbound] = [calls.filter(({ from }) => !own.has(from)), calls.filter(({ to }) => !own.has(to))];
  const peerOf = (side: "from" | "to", [text, same]: [string, Call[]]): Peer => {
    const party = same[0]![side];
    return {
      key: `${side} ${text.replace(/ \(.*/, "")}`,
      text,
      kind: kindOf(party),
      href: linkTo("name", text === party.name ? text : groupOf(party)),
      calls: same,
    };
  };
  const clients = Array.from(
    Map.groupBy(inbound, ({ from }) => from.name),
    (one) => peerOf("from", one),
  );
  const { apart, bare } = splitBare(outbound);
  const servers = isOutside
    ? Array.from(
        Map.groupBy(outbound, ({ to }) => to.name),
        (one) => peerOf("to", one),
      )
    : [...byServer(apart).map((one) => peerOf("to", one)), ...addressesOf(parties.length === 1 ? parties[0]!.name : title, bare)];
  const column = (heading: string, peers: Peer[], inner: "from" | "to"): HTMLElement => {
    const level = ({ calls }: Peer): number => calls.reduce((sum, call) => sum + services.indexOf(call[inner]), 0) / calls.length;
    const inOrder = ranked(peers).sort((a, b) => tierOf(a) - tierOf(b) || level(a) - level(b));
    order.push(...inOrder.flatMap(({ key }) => (order.includes(key) ? [] : key)));
    const shown = peers.sort((a, b) => order.indexOf(a.key) - order.indexOf(b.key)).slice(0, PEERS_MAX);
    const boxes = shown.map((one) => make("div", {}, peerBox(one, make("small", {}, ` ${portsText(one.calls)}`))));
    const rest = peers.length > PEERS_MAX && sentence(`and ${peers.length - PEERS_MAX} more`);
    return make("div", {}, make("h3", {}, heading), ...boxes, rest, peers.length === 0 && !isOutside && sentence("none seen"));
  };
  const textOf = ({ project, label, name }: Party): string => (project === title ? label : name);
  const middle = services.map((one) => make("div", {}, serviceBox(summary.traffic, one, textOf(one), isOutside ? summary.calls : calls)));
  const element = make(
    "section",
    { class: "card large", "aria-label": title },
    make("nav", { "aria-label": "Back" }, make("a", { href: linkTo() }, icon("back"), " All projects")),
    make("h2", { tabindex: "-1" }, title),
    parties.length === 0
      ? sentence("nothing has this name now")
      : make(
          "div",
          { class: "columns" },
          column("Clients", clients, "to"),
          laneRoom(Math.min(services.length, LANES_MAX), LANE_PX),
          make("div", {}, make("h3", {}, "Services"), ...middle),
          column("Servers", servers, "from"),
        ),
  );
  const keys = (peers: readonly Peer[]): Map<Call, string> =>
    new Map(peers.flatMap(({ key, calls }) => calls.map((call) => [call, key] as const)));
  const [starts, ends] = [keys(clients), keys(servers)];
  return {
    element,
    wires: wiresOf(
      calls,
      (call) => starts.get(call) ?? call.from.name,
      (call) => ends.get(call) ?? call.to.name,
    ),
  };
}
