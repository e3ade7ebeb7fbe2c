// The Debian packages on Debian's testing, with its nftables, systemd and Docker. Delete build/stock to get the newest.
// @needs stock:testing
import { installationJourney } from "../support/stock/installation-journey.ts";
import { BY_APT } from "../support/stock/installations.ts";

installationJourney({ ...BY_APT, machine: { suite: "testing" } });
