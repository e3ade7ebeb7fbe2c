// Hosts of the first version with clusters beside such that find paths by relays: whoever could reach whom before still can, whichever of them is the
// manager, and an earlier version is named where it is in the way.
// @needs release:9ff34374
import { afterAll, beforeAll, expect, it, vi } from "vitest";
import { Daemon, eventually, WEFT } from "../support/daemon.ts";
import { type Host, Lab } from "../support/hosts.ts";
import { earlierWeft } from "../support/packages/earlier.ts";
import { addressOf, clusterHosts, hostOnLink } from "../support/topologies/cluster-hosts.ts";
import { Laptop } from "../support/topologies/laptops.ts";
import { inhabit, type Member, NETWORK, pathTo, reaches } from "../support/topologies/roaming-pairs.ts";

// The first run builds the earlier version.
vi.setConfig({ hookTimeout: 1_800_000, testTimeout: 300_000 });

const lab = new Lab();
afterAll(() => lab.dispose());

/** A host whose version of Weft can be changed. */
interface Versioned extends Member {
  install(weft: string): Promise<void>;
}

let earlier: string;
let link: Host;
let manager: Versioned;
let server: Versioned;
let one: Versioned;
let two: Versioned;

async function versioned(host: Host, name: string, first: string): Promise<Versioned> {
  let weft = first;
  const daemon = await Daemon.start(lab, host, {
    nodeName: name,
    get weft() {
      return weft;
    },
    // As docs/upgrade.md says for a downgrade: the earlier version can't use the veths of the fast path.
    get args() {
      return weft === WEFT ? ["--set", "datapath.kernel=false"] : [];
    },
  });
  const install = async (next: string): Promise<void> => {
    await daemon.sigterm();
    weft = next;
    await daemon.start();
  };
  if (manager === undefined) {
    await daemon.must("cluster", "init", "--advertise-address", addressOf(0));
    await daemon.must("network", "create", "-d", "overlay", "--opt", "encrypted", NETWORK);
  } else {
    const token = (await manager.daemon.must("cluster", "token", "worker", "-q")).trim();
    await daemon.must("cluster", "join", "--token", token, addressOf(0));
    await eventually("the network is there", async () => (await daemon.must("network", "ls")).includes(NETWORK));
  }
  return { ...(await inhabit(daemon, name)), install };
}

const onTheLink = async (index: number, name: string, weft: string): Promise<Versioned> =>
  await versioned(await hostOnLink(lab, link, index, name), name, weft);

const behindNat = async (index: number, name: string, weft: string): Promise<Versioned> =>
  await versioned((await Laptop.on(lab, { link }, name, addressOf(index))).host, name, weft);

/** All pairs but that of the laptops, which the earlier version doesn't connect. */
async function reachAsBefore(): Promise<void> {
  const pairs = [
    [manager, server],
    [manager, one],
    [manager, two],
    [server, one],
    [server, two],
  ] as const;
  for (const [from, to] of pairs) {
    await reaches(from, to);
    await reaches(to, from);
  }
}

beforeAll(async () => {
  earlier = earlierWeft("9ff34374");
  ({ link } = await clusterHosts(lab, 0));
  manager = await onTheLink(0, "a", WEFT);
  server = await onTheLink(1, "b", earlier);
  one = await behindNat(20, "one", WEFT);
  two = await behindNat(21, "two", earlier);
});

it("a server and a laptop with the earlier version are reached by all that reached them before", async () => {
  await reachAsBefore();
  await eventually("the laptop says what is in the way", async () =>
    /two .*its version of Weft doesn't support relays.*: install a newer version there/.test(await one.daemon.must("status")),
  );
  expect(await one.daemon.must("node", "ls", "--filter", "name=two", "--format", "{{.Status}}")).toBe("Unreachable");
});

it("the laptops reach each other as soon as both have this version, and a server of the earlier one is no relay", async () => {
  await two.install(WEFT);
  await reaches(one, two);
  await reaches(two, one);
  expect(await pathTo(one, two)).toBe("by a");
  await reachAsBefore();
});

it("a manager that goes back takes the laptops' paths with it, and nothing else", async () => {
  await manager.install(earlier);
  await reachAsBefore();
  await server.install(WEFT);
  await reachAsBefore();
  await manager.install(WEFT);
  await reachAsBefore();
  await reaches(one, two);
  await reaches(two, one);
  for (const { daemon } of [manager, server, one, two]) await daemon.law();
});
