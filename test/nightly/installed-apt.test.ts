// The Debian packages on Debian 13.
import { installationJourney } from "../support/stock/installation-journey.ts";
import { BY_APT } from "../support/stock/installations.ts";

installationJourney(BY_APT);
