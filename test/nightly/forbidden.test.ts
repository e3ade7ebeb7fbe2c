// Many changes that forbid a connection which the kernel forwards, with TCP at full speed beside it: no datagram arrives after a call that
// forbids it. test/e2e/forbidden.test.ts does this a few times. WEFT_CHANGES sets the number of changes: 10,000 in `npm run nightly`.
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { Lab } from "../support/hosts.ts";
import { ForbiddenWorld } from "../support/policies/forbidden.ts";
import { servers, transfer } from "../support/traffic/traffic.ts";

const COUNT = Number(process.env.WEFT_CHANGES ?? 1000);
/** Creating sandboxes takes ten times as long as the other changes. */
const SLOW = /sandbox|network/;
const SLOW_SHARE = 0.1;
const MINUTE = 60_000;

describe.each([1, 4])("with %i workers", (workers) => {
  const lab = new Lab();
  let world: ForbiddenWorld;
  let isOver = false;
  let load: Promise<void>;

  beforeAll(async () => {
    world = await ForbiddenWorld.create(lab, ["--set", `datapath.workers=${workers}`]);
    const { host, a } = world.hosts;
    await servers(lab, a);
    load = (async () => {
      while (!isOver) await transfer(host, world.addresses.a, 200);
    })();
    load.catch(() => {}); // reported by the test
  });
  afterAll(() => lab.dispose());

  test("nothing arrives after a call that forbids it", { timeout: 30 * MINUTE }, async () => {
    const { changes } = world;
    const slow = changes.filter(({ name }) => SLOW.test(name));
    const each = COUNT / 2 / (changes.length - slow.length * (1 - SLOW_SHARE));
    for (const change of changes) {
      const arrivals = await world.repeat(change, Math.ceil(each * (slow.includes(change) ? SLOW_SHARE : 1)));
      console.log(change.name, arrivals.forwarded, arrivals.text);
      expect.soft(arrivals, change.name).toMatchObject({ late: 0, doubled: 0 });
    }
    isOver = true;
    await load;
    await world.daemon.law();
  });
});
