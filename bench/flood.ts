// What do floods in one network cost another network of the same daemon? TCP and round trips between two sandboxes: without other traffic,
// while a member of a network of 200 sends as many broadcasts as it can, and while a member of a network of 1,000 asks for every address of
// its /16.
import { spawn } from "node:child_process";
import { inNamespace } from "../scripts/lab/netns.ts";
import { run } from "../scripts/steps.mjs";
import { clientOf, each, makeHost, namesOf, POOL, startIn } from "./fleet.ts";
import * as rtt from "./rtt.ts";
import { throughput } from "./tcp.ts";
import { lab, namespace, type Subject } from "./topology.ts";

export const QUIET = "quiet";
export const BROADCASTS = "one of 200 broadcasts";
export const SCANS = "one of 1,000 scans its /16";
export const subjects = [QUIET, BROADCASTS, SCANS];

export const metrics = {
  gbps: { title: "TCP in another network", unit: "Gbit/s", digits: 2 },
  ...rtt.metrics,
};

/** Sends to the given addresses in turn, until it is stopped or its time is up. */
const SEND = `import socket, sys, time
s = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
s.setsockopt(socket.SOL_SOCKET, socket.SO_BROADCAST, 1)
end = time.monotonic() + 60
while time.monotonic() < end:
    for high in range(int(sys.argv[2])):
        for low in range(int(sys.argv[3])):
            try: s.sendto(b"x", (sys.argv[1] % (255 - high, 255 - low), 9))
            except OSError: pass`;

/** The networks with floods: their number of members, and the arguments for the program that floods them. */
const FLOODED: Readonly<Record<string, { network: string; subnet: string; members: number; argv: string[] }>> = {
  [BROADCASTS]: { network: "broadcasts", subnet: "10.231.0.0/16", members: 200, argv: ["10.231.%d.%d", "1", "1"] },
  [SCANS]: { network: "scans", subnet: "10.232.0.0/16", members: 1000, argv: ["10.232.%d.%d", "250", "255"] },
};

let prepared: Promise<Subject> | undefined;

const path = (name: string) => lab.namespacePath(`flood-${name}`);

async function prepare() {
  await makeHost("flood");
  const daemon = await startIn("flood");
  const client = clientOf("flood");
  const join = async (name: string, network: string) => {
    await namespace(`flood-${name}`);
    await client.call("sandbox", "Create", { name, namespacePath: path(name), attachments: [{ network }] });
  };
  await client.call("network", "Create", { name: "other", driver: "bridge", ipam: [{ subnet: "10.230.0.0/16" }] });
  await join("client", "other");
  await join("server", "other");
  for (const { network, subnet, members } of Object.values(FLOODED)) {
    await client.call("network", "Create", { name: network, driver: "bridge", ipam: [{ subnet }] });
    await join(network, network);
    const create = (name: string) => client.call("sandbox", "Create", { name, attachments: [{ network }] });
    await each(namesOf(members - 1, network), POOL, create);
  }
  client.close();
  const subject = { key: "flood", title: "another network", client: path("client"), server: path("server"), daemons: [daemon] };
  const addresses = JSON.parse(await run(inNamespace(path("server"), ["ip", "-j", "-4", "address", "show", "eth0"])));
  return { ...subject, address: addresses[0].addr_info[0].local };
}

export async function measure(subject: string): Promise<Record<keyof typeof metrics, number>> {
  prepared ??= prepare();
  const route = await prepared;
  const flooded = FLOODED[subject];
  const [program = "", ...rest] = flooded ? inNamespace(path(flooded.network), ["python3", "-c", SEND, ...flooded.argv]) : [];
  const flood = flooded ? spawn(program, rest, { stdio: "ignore" }) : null;
  try {
    const { gbps } = await throughput(route, 1, 3);
    return { gbps, ...(await rtt.measure(route, { seconds: 1 })) };
  } finally {
    flood?.kill("SIGKILL");
  }
}
