// The banner above the cards: the daemon's urgent diagnostics. Each is one paragraph, so that ten fit on a laptop's screen.
import type { MapProblem } from "../line.ts";
import { placeOf } from "../questions.ts";
import { type Child, icon, make } from "./dom.ts";
import { withCode } from "./parts.ts";
import { plural } from "./text.ts";

function itemOf(problem: MapProblem): HTMLElement {
  const { code, text, remedy } = problem;
  return make(
    "li",
    {},
    make("b", {}, placeOf(problem), ...withCode(text)),
    ...withCode(remedy === "" ? "" : `: ${remedy}`),
    " ",
    make("small", {}, `(${code})`),
  );
}

/** False: there is no problem. */
export const banner = (problems: readonly MapProblem[]): Child =>
  problems.length > 0 &&
  make(
    "section",
    { class: "problems", "aria-label": "Problems" },
    make("h2", {}, icon("warning"), ` ${plural(problems.length, "problem")}`),
    make("ul", {}, ...problems.map(itemOf)),
  );
