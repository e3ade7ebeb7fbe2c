// Routes the lines between the services of a card. They run at the left of the column, where each server has a vertical lane.
//
//   ●──── api         A client's line leaves below the middle of its box, and has a dot on each lane that it joins. A lane ends in an
//   │ ●── worker      arrow, above the middle of its server's box. So lines only share a stretch if they have the same client or the
//   │ ╰─> cache       same server, and a crossing without a dot means nothing.
//   ╰───> db
import { makeSvg } from "./dom.ts";

/** How far from the middle of a box lines leave and arrive. */
export const OFFSET_PX = 6;
const STEP_MAX_PX = 18;
/** Between the boxes and the first lane, for the arrow. */
const ARROW_PX = 12;
/** The card's padding, which the last lane may use. */
const PADDING_PX = 4;

/** Keeps the room for lanes free. It depends only on the number of services, so that a new line moves no box. */
export const laneRoom = (services: number, stepPx: number): Element =>
  makeSvg("svg", { class: "lanes", width: String(Math.max(14, stepPx * (services - 1))), height: "1", "aria-hidden": "true" });

export interface Link {
  readonly from: DOMRect;
  readonly to: DOMRect;
}

/** Returns the x of each server's lane. Short lanes are nearest to the boxes, and lanes that don't meet share an x. */
export function lanesFor(links: readonly Link[], room: DOMRect): Map<DOMRect, number> {
  const spans = Array.from(
    Map.groupBy(links, ({ to }) => to),
    ([server, same]) => {
      const rows = [server.top, ...same.map(({ from }) => from.top)];
      return { server, top: Math.min(...rows), bottom: Math.max(...rows), lane: -1 };
    },
  );
  for (const span of spans.sort((a, b) => a.bottom - a.top - (b.bottom - b.top))) {
    const taken = spans.filter(({ top, bottom }) => top <= span.bottom && span.top <= bottom).map(({ lane }) => lane);
    span.lane = 0;
    while (taken.includes(span.lane)) span.lane += 1;
  }
  const last = Math.max(1, ...spans.map(({ lane }) => lane));
  const stepPx = Math.min(STEP_MAX_PX, (room.width + PADDING_PX - ARROW_PX) / last);
  return new Map(spans.map(({ server, lane }) => [server, server.left - ARROW_PX - lane * stepPx]));
}
