// An upgrade from 0.3.0, which skips a release.
import { upgradeJourney } from "../support/stock/upgrade-journey.ts";

upgradeJourney("0.3.0");
