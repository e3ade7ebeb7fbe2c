// Creating and joining a cluster through public addresses and DNS names, and what hosts say when ports are closed.
import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";
import { Lab } from "../support/hosts.ts";
import { init, join, shop, shown, shows, typeOn, way } from "../support/topologies/cloud-steps.ts";
import { CLUSTER_PORTS, Clouds, type Machine, type Port } from "../support/topologies/clouds.ts";

vi.setConfig({ testTimeout: 240_000 });

const [AWS, GCP, HOME, HETZNER] = ["198.51.100.7", "198.51.100.137", "203.0.113.20", "203.0.113.9"];

let lab: Lab;
let clouds: Clouds;
beforeEach(async () => {
  lab = new Lab();
  clouds = await Clouds.create(lab);
});
afterEach(() => lab.dispose());

/** Both have the same private address. */
const twoVms = (): Promise<[Machine, Machine]> =>
  Promise.all([clouds.machine("aws", "aws", 5, { public: AWS }), clouds.machine("gcp", "gcp", 5, { public: GCP })]);
const without = (closed: Port): Port[] => CLUSTER_PORTS.filter((port) => port !== closed);
const stateOf = ({ daemon }: Machine): Promise<string> => daemon.must("cluster", "status", "--format", "{{.State}}");
/** "UDP port 4500" */
const spoken = (port: Port): string => port.toUpperCase().replace("/", " port ");

describe("a manager on a second interface", () => {
  it.each([
    ["a private network", "10.0.0.2", HETZNER, () => clouds.server("manager", HETZNER)],
    ["a VPN, behind a NAT", "100.64.0.2", AWS, () => clouds.machine("aws", "manager", 5, { public: AWS })],
  ])("says that only hosts of %s can join, and how others can", async (_, chosen, outside, create) => {
    const [manager, gcp] = await Promise.all([create(), clouds.machine("gcp", "gcp", 6, { public: GCP })]);
    await lab.wire([manager.host, "eth1", `${chosen}/24`], [await lab.host("switch"), "eth1"]);
    const { stdout } = await typeOn(manager, `weft cluster init --advertise-address ${chosen}`);
    expect(stdout).toContain(`Only hosts that reach ${chosen} can join`);
    const token = /--token (\S+)/.exec(stdout)![1]!;
    await expect(join(gcp, token, outside)).rejects.toThrow("refuses connections");
    await manager.daemon.sigterm();
    await manager.daemon.start(["--set", `underlayAddresses=${/"underlayAddresses": (\S+)/.exec(stdout)![1]}`]);
    await join(gcp, token, outside);
    await shop(manager, gcp);
  });
});

describe("without --advertise-address", () => {
  it("init says how hosts elsewhere join, and both learn their public addresses from that", async () => {
    const [aws, gcp] = await twoVms();
    const { stdout } = await typeOn(aws, "weft cluster init");
    expect(stdout).toContain("172.31.0.5 is a private address");
    const [command = ""] = /weft cluster join .* PUBLIC-ADDRESS:7946/.exec(stdout) ?? [];
    expect(await typeOn(gcp, command.replace("PUBLIC-ADDRESS", AWS))).toMatchObject({ code: 0 });
    await shop(aws, gcp);
    expect([await shown(gcp, aws, "PublicAddress"), await shown(aws, gcp, "PublicAddress")]).toEqual([AWS, GCP]);
    expect(await aws.daemon.must("cluster", "token", "worker")).toContain(`${AWS}:7946`);
  });

  it.each(["aws", "gcp"] as const)("a neighbour at %s can run the command that init prints", async (site) => {
    const address = site === "aws" ? AWS : GCP;
    const [manager, neighbour] = await Promise.all([
      clouds.machine(site, "manager", 5, { public: address }),
      clouds.machine(site, "neighbour", 6),
    ]);
    const { stdout } = await typeOn(manager, `weft cluster init --advertise-address ${address}`);
    expect(await typeOn(neighbour, /weft cluster join .*/.exec(stdout)![0])).toMatchObject({ code: 0 });
    const laptop = await clouds.machine("cafe", "laptop", 10);
    expect(await typeOn(laptop, /weft cluster join .*/.exec(stdout)![0])).toMatchObject({ code: 0 });
    await shop(manager, neighbour, laptop);
    expect([await way(neighbour, manager), await way(laptop, manager)]).toEqual(["private", "public"]);
  });

  it("a host whose ports are closed only calls out, and can be a manager once they are open", async () => {
    const [hetzner, gcp] = await Promise.all([
      clouds.server("hetzner", HETZNER),
      clouds.machine("gcp", "gcp", 5, { public: GCP, open: [] }),
    ]);
    await join(gcp, await init(hetzner), HETZNER);
    await shop(hetzner, gcp);
    expect(await shown(hetzner, gcp, "PublicAddress")).toBe("");
    expect((await hetzner.daemon.cli(["node", "promote", "gcp"])).stderr).toMatch(/gcp can't be a manager.*7946.*4500.*`weft doctor`/);
    await (await clouds.site("gcp")).open(gcp, CLUSTER_PORTS);
    await typeOn(gcp, "weft doctor");
    await shows(hetzner, gcp, "PublicAddress", GCP, 10_000);
    await hetzner.daemon.must("node", "promote", "gcp");
  });

  it("a host that joins with --roaming gets no public address, although its ports are open", async () => {
    const [aws, gcp] = await twoVms();
    await join(gcp, await init(aws), "--roaming", AWS);
    await shop(aws, gcp);
    await typeOn(gcp, "weft doctor");
    expect(await shown(aws, gcp, "PublicAddress")).toBe("");
  });
});

describe("--advertise-address", () => {
  it("takes DNS names, and other ports that a router forwards", async () => {
    const open = [
      ["tcp/17946", 7946],
      ["udp/17946", 7946],
      ["udp/14500", 4500],
    ] as const;
    const [home, gcp, laptop] = await Promise.all([
      clouds.machine("home", "home", 10, { open }),
      clouds.machine("gcp", "gcp", 5, { public: GCP }),
      clouds.machine("cafe", "laptop", 10),
    ]);
    clouds.name("home.example", HOME);
    clouds.name("gcp.example", GCP);
    const token = await init(home, "--advertise-address", "home.example:17946", "--advertise-esp-port", "14500");
    await join(gcp, token, "--advertise-address", "gcp.example", "home.example:17946");
    await join(laptop, token, `${HOME}:17946`);
    await shop(home, gcp, laptop);
    expect(
      (await laptop.daemon.json("node", "inspect", "home", "gcp")).map((node: { PublicAddress: unknown }) => node.PublicAddress),
    ).toEqual([
      { Address: HOME, ClusterPort: 17946, EspPort: 14500, Name: "home.example" },
      { Address: GCP, ClusterPort: 7946, EspPort: 4500, Name: "gcp.example" },
    ]);
  });

  it("takes a name that leads to the private address inside the cloud", async () => {
    const [aws, gcp] = await twoVms();
    clouds.name("aws.example", AWS);
    clouds.name("aws.example", aws.address, aws);
    await join(gcp, await init(aws, "--advertise-address", "aws.example"), "aws.example");
    await shop(aws, gcp);
    expect(await shown(gcp, aws, "PublicAddress")).toBe(AWS);
  });

  it("refuses what doesn't lead to the host, and changes nothing", async () => {
    const [aws, gcp] = await twoVms();
    const refusal = async ({ daemon }: Machine, ...args: string[]): Promise<string> => (await daemon.cli(["cluster", ...args])).stderr;
    expect(await refusal(aws, "init", "--advertise-address", "nowhere.example")).toContain("nowhere.example has no address in DNS");
    expect(await refusal(aws, "init", "--advertise-address", "172.31.0.6")).toContain("172.31.0.6 is in a subnet of this host");
    expect(await refusal(aws, "init", "--advertise-esp-port", "14500")).toContain("specify one with --advertise-address");
    const token = await init(aws, "--advertise-address", AWS);
    const wrong = await refusal(gcp, "join", "--token", token, "--advertise-address", "198.51.100.138", AWS);
    expect(wrong).toContain(`sees this host at ${GCP}, not at 198.51.100.138`);
    expect(await stateOf(gcp)).toBe("alone");
    expect(await shown(aws, gcp, "Status")).toBeUndefined();
  });
});

describe("a port that a security group blocks", () => {
  it("is named by join, at the manager and at the new host", async () => {
    const [aws, gcp] = await twoVms();
    const token = await init(aws, "--advertise-address", AWS);
    for (const machine of [aws, gcp]) {
      const site = await clouds.site(machine === aws ? "aws" : "gcp");
      for (const port of CLUSTER_PORTS) {
        await site.open(machine, without(port));
        const { stdout } = await typeOn(gcp, `weft cluster join --token ${token} --advertise-address ${GCP} ${AWS}`);
        // Without the manager's TCP port, nothing else can be tested.
        const isSilent = machine === aws && port === "tcp/7946";
        const wanted = isSilent
          ? `${AWS}:7946 doesn't answer: .* this TCP port`
          : `inbound ${spoken(port)} of [^:]*${site.publicOf(machine)}`;
        expect.soft(stdout).toMatch(new RegExp(wanted));
        // TCP replaces UDP.
        const hasJoined = (await stateOf(gcp)) !== "alone";
        expect(hasJoined).toBe(port.startsWith("udp"));
        if (hasJoined) await gcp.daemon.must("cluster", "leave");
      }
      await site.open(machine, CLUSTER_PORTS);
    }
  });

  it("is named by doctor: TCP with its direction, and UDP once traffic has to avoid it", async () => {
    const [aws, gcp] = await twoVms();
    await join(gcp, await init(aws), AWS);
    await shop(aws, gcp);
    const site = await clouds.site("gcp");
    const doctor = async (machine: Machine): Promise<string> => (await typeOn(machine, "weft doctor")).stdout.replaceAll(/\s+/g, " ");
    const closed = (text: string): string[] => [...new Set(text.match(/(?:in|out)bound (?:TCP|UDP) port \d+/g))];
    for (const machine of [aws, gcp]) expect(closed(await doctor(machine))).toEqual([]);
    await site.open(gcp, without("tcp/7946"));
    const here = await doctor(gcp);
    expect(closed(here), here).toEqual(["inbound TCP port 7946"]);
    expect(here).toContain(`of this host's public address ${GCP}`);
    expect(await doctor(aws)).toContain("TCP port 7946 of host gcp");
    await site.open(gcp, CLUSTER_PORTS);
    for (const machine of [aws, gcp]) expect(closed(await doctor(machine))).toEqual([]);
    await site.open(gcp, without("udp/4500"));
    await site.closeOutbound(gcp, ["udp/4500"]);
    await expect
      .poll(() => doctor(gcp), { timeout: 90_000 })
      .toContain("with aws uses TCP, which is slower, because UDP port 4500 is blocked");
  });
});
