// Hosts of released versions, which don't know public addresses, in clusters that span clouds.
// @needs release:f6c00dad release:3af883dc release:9ff34374
import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";
import { WEFT } from "../support/daemon.ts";
import { Lab } from "../support/hosts.ts";
import { earlierWeft } from "../support/packages/earlier.ts";
import { inhabit, init, join, shop, shown, shows, whole } from "../support/topologies/cloud-steps.ts";
import { Clouds, type Machine } from "../support/topologies/clouds.ts";

vi.setConfig({ testTimeout: 300_000 });

const [AWS, GCP, HETZNER] = ["198.51.100.7", "198.51.100.137", "203.0.113.9"];

let lab: Lab;
let clouds: Clouds;
beforeEach(async () => {
  lab = new Lab();
  clouds = await Clouds.create(lab);
});
afterEach(() => lab.dispose());

async function upgrade({ daemon }: Machine, options: { weft: string }): Promise<void> {
  await daemon.sigterm();
  options.weft = WEFT;
  await daemon.start();
}

describe.each([
  ["f6c00dad", () => earlierWeft("f6c00dad")],
  ["3af883dc", () => earlierWeft("3af883dc")],
  ["9ff34374", () => earlierWeft("9ff34374")],
])("release %s", (_, released) => {
  it("stays beside a manager that others join through its public address, and is named when a manager elsewhere is refused", async () => {
    const options = { weft: released() };
    const [aws, old, gcp] = await Promise.all([
      clouds.machine("aws", "aws", 5, { public: AWS }),
      clouds.machine("aws", "old", 6, options),
      clouds.machine("gcp", "gcp", 5, { public: GCP }),
    ]);
    const token = await init(aws);
    await join(old, token, aws.address);
    await join(gcp, token, AWS);
    await shop(aws, old);
    await inhabit("shop", gcp);
    await whole("shop", [aws, gcp]);
    expect((await aws.daemon.cli(["node", "promote", "gcp"])).stderr).toContain("the version of Weft on old doesn't support");
    await whole("shop", [aws, old]);

    await upgrade(old, options);
    await whole("shop", [aws, old, gcp]);
    await aws.daemon.must("node", "promote", "gcp");
  });

  it("works behind a 1:1 NAT and as the manager, and gets a public address with the upgrade", async () => {
    const [first, second] = [{ weft: released() }, { weft: released(), public: AWS }];
    const machines = await Promise.all([
      clouds.server("hetzner", HETZNER, first),
      clouds.machine("aws", "aws", 5, second),
      clouds.machine("gcp", "gcp", 5, { public: GCP }),
    ]);
    const [hetzner, aws, gcp] = machines;
    const token = await init(hetzner);
    for (const one of [aws, gcp]) await join(one, token, HETZNER);
    await shop(hetzner, aws);
    await inhabit("shop", gcp);
    await whole("shop", [hetzner, gcp]);

    await upgrade(hetzner, first);
    await shows(hetzner, gcp, "PublicAddress", GCP);
    for (const one of [aws, gcp]) await whole("shop", [hetzner, one]);
    expect(await shown(hetzner, aws, "PublicAddress")).toBe("");

    await upgrade(aws, second);
    await shows(hetzner, aws, "PublicAddress", AWS);
    await whole("shop", machines);
  });

  it("can't join through the public address of a manager behind a NAT", async () => {
    const [aws, old] = await Promise.all([
      clouds.machine("aws", "aws", 5, { public: AWS }),
      clouds.server("old", HETZNER, { weft: released() }),
    ]);
    const { code } = await old.daemon.cli(["cluster", "join", "--token", await init(aws, "--advertise-address", AWS), AWS]);
    expect(code).not.toBe(0);
    expect(await shown(aws, old, "Status")).toBeUndefined();
  });
});
