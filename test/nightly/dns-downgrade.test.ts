// A release without a DNS helper starts after this version, and this version after it.
// @needs release:f6c00dad
import { afterAll, expect, test } from "vitest";
import { findHelpers } from "../../src/dns/helper/processes.ts";
import { Daemon, eventually, WEFT } from "../support/daemon.ts";
import { Lab } from "../support/hosts.ts";
import { earlierWeft } from "../support/packages/earlier.ts";

const RELEASED = earlierWeft("f6c00dad");

const lab = new Lab();
afterAll(() => lab.dispose());

test("the earlier release answers instead of the helper, which ends", async () => {
  const options = { weft: WEFT };
  const daemon = await Daemon.start(lab, await lab.host("h"), options);
  await daemon.must("network", "create", "--subnet", "10.71.0.0/24", "web");
  await daemon.must("sandbox", "create", "--network", "web,ip=10.71.0.10", "one");
  const [one] = await daemon.enterAll("one");
  const lookUp = (name: string): Promise<string[]> =>
    Promise.all(["+notcp", "+tcp"].map(async (how) => (await one!.must(["dig", "@127.0.0.11", "+short", how, name])).trim()));
  await daemon.sigterm();
  expect(await lookUp("one")).toEqual(["10.71.0.10", "10.71.0.10"]);

  options.weft = RELEASED;
  await daemon.start();
  await daemon.must("sandbox", "create", "--network", "web,ip=10.71.0.20", "two");
  expect(await lookUp("two")).toEqual(["10.71.0.20", "10.71.0.20"]);
  await eventually("the helper has ended", () => findHelpers(daemon.stateDir).length === 0);

  options.weft = WEFT;
  await daemon.replace();
  await daemon.sigterm();
  expect(await lookUp("two")).toEqual(["10.71.0.20", "10.71.0.20"]);
}, 180_000);
