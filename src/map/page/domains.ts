// Domains in the panel: where each one leads, and why it isn't open.
import type { MapDomain } from "../line.ts";
import { make } from "./dom.ts";
import { domainsOf, serviceKeys } from "./door.ts";
import type { Box } from "./graph.ts";
import { pair, ROWS_MAX, type Shown, sentence } from "./parts.ts";
import { countText } from "./text.ts";

const OVERVIEW_MAX = 6;

/** Those with problems come first. Each row leads to its service. */
function rowsOf({ graph }: Shown, domains: readonly MapDomain[], most: number): (HTMLElement | false)[] {
  const keys = serviceKeys(graph);
  const rank = ({ open, problem }: MapDomain): number => (open ? 1 : 0) + (problem === "" ? 1 : 0);
  const rows = [...domains]
    .sort((a, b) => rank(a) - rank(b))
    .slice(0, most)
    .map(({ text, service, shownService = service, port, redirect, open, problem }) =>
      make(
        "li",
        {},
        make(
          "button",
          { type: "button", "data-go": keys.get(service) },
          pair(text, redirect || `${shownService}:${port}`),
          redirect !== "" && make("span", { class: "soft" }, "Requests are redirected."),
          problem !== "" && make("span", { class: open ? "soft" : "why bad" }, sentence(`${open ? "open, but" : "closed:"} ${problem}`)),
        ),
      ),
    );
  return [make("ul", {}, ...rows), domains.length > most && make("p", { class: "soft" }, `and ${countText(domains.length - most)} more`)];
}

/** For the details of a line, a box or a group. */
export const domainList = (shown: Shown, domains: readonly MapDomain[]): HTMLElement | false =>
  domains.length > 0 && make("section", {}, make("h3", {}, "Domains"), ...rowsOf(shown, domains, ROWS_MAX));

/** The front door has all domains, and services and their members have their own. */
export const domainsAt = (shown: Shown, boxes: readonly Box[]): HTMLElement | false =>
  domainList(shown, boxes.some(({ isDoor }) => isDoor) ? shown.graph.domains : domainsOf(shown.graph, boxes));

/** For the overview. */
export const doorOverview = (shown: Shown): HTMLElement | false =>
  shown.graph.domains.length > 0 &&
  make("section", {}, make("h2", {}, "Domains at the front door"), ...rowsOf(shown, shown.graph.domains, OVERVIEW_MAX));
