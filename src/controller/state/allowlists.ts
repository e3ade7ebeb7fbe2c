// What the controller remembers about the lookups and connections of sandboxes with `--egress`, `--ingress` or policies.
import type { Clock } from "../../base/clock.ts";
import { AskedNames } from "../../policy/asked-names.ts";
import { LedNames } from "../../policy/led-names.ts";
import { NeighbourNames } from "../../policy/neighbour-names.ts";
import { type Caller, type Destination, Refusals } from "../../policy/refusals.ts";
import { featureState } from "./features.ts";

export const allowlistsOf = featureState(({ clock }: { readonly clock: Pick<Clock, "nowIso"> }) => ({
  askedNames: new AskedNames(),
  ledNames: new LedNames(clock),
  neighbourNames: new NeighbourNames(),
  refusals: new Refusals<Destination>(clock),
  refusedCallers: new Refusals<Caller>(clock),
}));
