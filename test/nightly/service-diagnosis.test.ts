// In each broken set-up, a real client tries to connect. What it experiences is compared with `weft connections`, the API, the map,
// `policy explain`, `ps`, `status` and `domain ls`. Where a view names a remedy, the test applies it, and all views have to be content.
import { afterAll, beforeAll, expect, test } from "vitest";
import { summarise } from "../../src/map/summary.ts";
import { Traffic } from "../../src/map/traffic.ts";
import type { Cause } from "../../src/net/diagnosis.ts";
import { cli } from "../support/cli.ts";
import { type Daemon, eventually } from "../support/daemon.ts";
import { DoorHosts, pidOf, visitorAddress } from "../support/domains/door-hosts.ts";
import { type Host, Lab } from "../support/hosts.ts";
import { addressOf } from "../support/topologies/cluster-hosts.ts";

/** Answers HTTP at ADDRESS PORT, and answers datagrams there. */
const SERVER = `
import socket, sys, threading
place = (sys.argv[1], int(sys.argv[2]))
family = socket.AF_INET6 if ":" in place[0] else socket.AF_INET
tcp = socket.create_server(place, family=family, dualstack_ipv6=place[0] == "::")
udp = socket.socket(family, socket.SOCK_DGRAM)
udp.bind(place)
def datagrams():
    while True: udp.sendto(b"hello", udp.recvfrom(100)[1])
threading.Thread(target=datagrams, daemon=True).start()
print("serving", flush=True)
while True:
    with tcp.accept()[0] as one:
        try:
            one.recv(4096)
            one.sendall(b"HTTP/1.0 200 OK\\r\\nContent-Length: 2\\r\\n\\r\\nok")
        except OSError: pass
`;

const CLIENT = `
import socket, sys
address, port, protocol = sys.argv[1:]
one = socket.socket(socket.AF_INET6 if ":" in address else socket.AF_INET, socket.SOCK_DGRAM if protocol == "udp" else socket.SOCK_STREAM)
one.settimeout(5)
try:
    one.connect((address, int(port)))
    one.send(b"GET / HTTP/1.0\\r\\n\\r\\n")
    print("works" if one.recv(100) else "closed")
except socket.timeout: print("silent")
except ConnectionRefusedError: print("refused")
except OSError: print("unreachable")
`;

interface Setup {
  /** Commands of Weft. SERVE ADDRESS PORT stands for the server's program; $ for a name that only this set-up has. */
  readonly steps: readonly string[];
  /** Run in sandbox $ afterwards. */
  readonly inside?: string;
  /** Options of `weft fault add`. $c is the client. */
  readonly fault?: string;
  /** The sandbox or service that the client calls, and the network of that address. Default: $ on lab. */
  readonly address?: string;
  readonly network?: string;
  readonly port?: string;
  readonly isIpv6?: true;
  /** The networks of the client. Default: lab. */
  readonly clientOn?: readonly string[];
  /** Instead, a machine outside calls this port of the host. */
  readonly published?: number;
  readonly experienced: "refused" | "silent" | "unreachable";
  readonly cause: Cause;
  readonly text: RegExp;
  /** Only packets show the cause, so `explain` can't. */
  readonly needsPackets?: true;
  /** The client gets no answer to ARP and sends no packet, so only `explain` can. */
  readonly sendsNothing?: true;
  /** What `ps` shows of sandbox $. Default: nothing special. */
  readonly ps?: string;
  /** Whether $.internal leads there. */
  readonly hasDomain?: true;
  /** Repairs it. "advice": the command in the text. */
  readonly remedy?: string;
}

const plain = (place: string, flags = "--network lab"): string => `run -qd --name $ ${flags} -- SERVE ${place}`;
const service = (flags = ""): string => `service create --network lab ${flags} $s`;
const member = (place: string): string => plain(place, "--service $s");
const closed = { experienced: "refused", cause: "port closed" } as const;
const apart = { experienced: "silent", cause: "no common network", network: "back" } as const;
const cut = { experienced: "silent", cause: "fault", text: /^fault \d+ cuts this path/, remedy: "advice" } as const;
const elsewhere = { address: "$s", experienced: "refused", cause: "member listens elsewhere", ps: "(member listens elsewhere)" } as const;

const SETUPS: Readonly<Record<string, Setup>> = {
  "a wrong port": { steps: [plain(":: 5000")], ...closed, text: /listens on port 5000, not on 80/ },
  "a wrong port of UDP": { steps: [plain(":: 5000")], port: "53/udp", ...closed, text: /listens on port 5000, not on 53\/udp/ },
  "a wrong port over IPv6": { steps: [plain(":: 5000")], isIpv6: true, ...closed, text: /listens on port 5000, not on 80/ },
  "a server on loopback": { steps: [plain("127.0.0.1 80")], ...closed, text: /only on its loopback interface/ },
  "a server without IPv6": { steps: [plain("0.0.0.0 80")], isIpv6: true, ...closed, text: /only over IPv4/ },
  "a server at its address on another network": {
    steps: [plain("10.71.0.200 80", "--network lab --network back,ip=10.71.0.200")],
    ...{ ...closed, text: /only at 10\.71\.0\.200/ },
  },
  "a program that serves nothing": { steps: ["run -qd --name $ --network lab -- sleep 900"], ...closed, text: /no program in sandbox/ },
  "a program that has ended": { steps: [plain(":: 80"), "stop $"], ...closed, text: /has exited/, ps: "Exited" },
  "a server on another network": { steps: [plain(":: 80", "--network back")], ...apart, text: /isn't on it/, remedy: "advice" },
  "a server with a policy on another network": {
    steps: [plain(":: 80", "--network back"), "policy allow --network back --from nobody --to $:80 -y"],
    ...{ ...apart, text: /on network back, and \S+ isn't on it/ },
  },
  "the wrong address of a neighbour": {
    steps: [plain(":: 80", "--network lab --network back")],
    ...{ ...apart, text: /or its address on network lab/ },
  },
  "a service on another network": {
    steps: ["service create --network back $s", member(":: 80")],
    ...{ ...apart, address: "$s", text: /isn't on it/, remedy: "advice" },
  },
  "a network that keeps sandboxes apart": {
    steps: [plain(":: 80", "--network apart")],
    ...{
      network: "apart",
      clientOn: ["apart"],
      experienced: "unreachable",
      cause: "isolated",
      text: /enable_icc=false/,
      sendsNothing: true,
    },
  },
  "a fault": { steps: [plain(":: 80")], ...cut, fault: "--from $c --to $ --cut" },
  "a fault over IPv6, for one port": { steps: [plain(":: 80")], ...cut, isIpv6: true, fault: "--from $c --to $ --port 80 --cut" },
  "a fault that loses all answers": { steps: [plain(":: 80")], ...cut, fault: "--from $ --to $c --loss 100%" },
  "a fault before all members": { steps: [service(), member(":: 80")], ...cut, address: "$s", fault: "--from $c --to $s --cut" },
  "a firewall in the server": {
    steps: [plain(":: 80")],
    inside: "add table inet own; add chain inet own in { type filter hook input priority 0; }; add rule inet own in tcp dport 80 drop",
    ...{ experienced: "silent", cause: "no answer", text: /drops the packets/, needsPackets: true },
  },
  "an address that nothing has": {
    steps: [plain(":: 80")],
    ...{ address: "10.70.0.250", experienced: "unreachable", cause: "no answer", text: /no sandbox or service/, sendsNothing: true },
  },
  "a published port that leads to the wrong one": {
    steps: [plain(":: 5000", "--network lab -p 8001:80")],
    ...{ ...closed, published: 8001, text: /listens on port 5000, not on 80/, ps: "(port closed)" },
  },
  "a published port of a server on loopback": {
    steps: [plain("127.0.0.1 80", "--network lab -p 8002:80")],
    ...{ ...closed, published: 8002, text: /only on its loopback interface/, ps: "(port closed)" },
  },
  "a service without members": {
    steps: [service("--domain $.internal")],
    ...{ address: "$s", experienced: "refused", cause: "no member", text: /has no serving member/, hasDomain: true },
    remedy: member(":: 80"),
  },
  "a service whose member has ended": {
    steps: [service(), member(":: 80"), "stop $"],
    ...{ address: "$s", experienced: "refused", cause: "no member", text: /has no serving member: \S+ has ended/, ps: "Exited" },
  },
  "a domain that leads to the wrong port": {
    steps: [service("--domain $.internal"), member(":: 5000")],
    ...{ ...elsewhere, text: /listens on port 5000, not on 80: run/, hasDomain: true, remedy: "advice" },
  },
  "a domain whose member listens on loopback": {
    steps: [service("--domain $.internal"), member("127.0.0.1 80")],
    ...{ ...elsewhere, text: /only on its loopback interface/, hasDomain: true },
  },
  "a service's published port that leads to the wrong one": {
    steps: [service("-p 8003:80"), member(":: 5000")],
    ...{ ...elsewhere, published: 8003, text: /listens on port 5000, not on 80/ },
  },
  "a health check at the wrong port": {
    steps: [service("--health tcp:81"), member(":: 80")],
    ...{ ...elsewhere, text: /listens on port 80, not on 81/, remedy: "service update --health tcp:80 $s" },
  },
  "a sleeping member that is called by its address": {
    steps: [service("--sleep 2s"), member(":: 80")],
    ...{ experienced: "refused", cause: "asleep", text: /only connections to its service wake it/, ps: "Asleep" },
  },
  "a sleeping service that the client may not wake": {
    steps: [service("--sleep 2s -p 8004:80"), member(":: 80")],
    ...{ address: "$s", published: 8004, experienced: "refused", cause: "asleep", text: /isn't allowed to wake it/, ps: "Asleep" },
  },
};

const lab = new Lab();
const watching = new AbortController();
let doors: DoorHosts;
let daemon: Daemon;
/** What `weft connections -f` has printed, and what the map's page knows from the API. */
let printed = "";
const traffic = new Traffic();
let watchers: Promise<unknown>;

async function weft(line: string): Promise<string> {
  const words = line.split(/ +/).flatMap((word) => (word === "SERVE" ? ["python3", "-c", SERVER] : word));
  // Programs are children of the command.
  if (words[0] === "run") return await daemon.must(...words);
  const { code, stdout, stderr } = await cli(words, { socketPath: daemon.socket });
  // `policy explain` answers with its exit code.
  if (code !== 0 && stdout === "") throw new Error(`weft ${line}: ${stderr}`);
  return stdout;
}

beforeAll(async () => {
  doors = await DoorHosts.start(lab, 1);
  daemon = doors.daemons[0]!;
  await weft("network create --subnet 10.70.0.0/24 --ipv6 --subnet fd70::/64 lab");
  await weft("network create --subnet 10.71.0.0/24 back");
  await weft("network create --subnet 10.72.0.0/24 -o com.docker.network.bridge.enable_icc=false apart");
  const onOutput = (text: string): void => {
    printed += text;
  };
  const feedMap = async (): Promise<void> => {
    for await (const reading of daemon.api.stream("diagnostics", "WatchConnections", {}, watching.signal)) traffic.apply(reading);
  };
  watchers = Promise.all([
    cli(["connections", "-f", "--format", "json"], { socketPath: daemon.socket, interrupted: watching.signal, onOutput }),
    feedMap(),
  ]);
  await eventually("both are watching", () => traffic.atMs > 0);
});
afterAll(async () => {
  watching.abort();
  await watchers;
  await lab.dispose();
});

function addressIn(name: string, network: string, isIpv6: boolean): Promise<string> | string {
  if (/^[\d.]+$/.test(name)) return name;
  const find = () =>
    [...traffic.ends.values()].find(
      (end) => end.name === name && end.networkName === network && !end.homeNetworkName && end.address.includes(":") === isIpv6,
    );
  return eventually(`${name} has an address`, () => find()?.address);
}

test.each(Object.entries(SETUPS).map(([title, setup], at) => [title, setup, `case${at}x`] as const))("%s", async (_, setup, name) => {
  const named = (text: string): string => text.replaceAll("$", name);
  const { experienced, cause, text, ps, published, port = "80/tcp" } = setup;
  const ask = async (line: string) => JSON.parse(await weft(`${line} --format json`));
  const row = async () => (await ask(`ps -f name=^${name}$`))[0];
  for (const step of setup.steps) {
    await weft(named(step));
    if (step.includes("SERVE")) await eventually("it serves", async () => (await weft(`logs ${name}`)).includes("serving"));
  }
  if (setup.inside) await (await daemon.enter(name)).must(["nft", setup.inside]);
  if (ps === "Asleep") await eventually("it sleeps", async () => (await row()).State === "asleep" && (await pidOf(daemon, name)) === 0);
  const caller = published === undefined ? `${name}c` : visitorAddress();
  if (published === undefined)
    await weft(`sandbox create ${(setup.clientOn ?? ["lab"]).map((one) => `--network ${one}`).join(" ")} ${caller}`);
  if (setup.fault) await weft(named(`fault add --for 2m ${setup.fault}`));
  const client: Host = published === undefined ? await daemon.enter(caller) : doors.cluster.link;
  const address = await addressIn(named(setup.address ?? "$"), setup.network ?? "lab", setup.isIpv6 ?? false);
  const [number, protocol] = port.split("/") as [string, string];
  const place = published === undefined ? [address, number] : [addressOf(0), `${published}`];
  const connect = async (): Promise<string> => (await client.must(["python3", "-c", CLIENT, ...place, protocol])).trim();
  const explain = (): Promise<{ Cause: string; Diagnosis: string; Allowed: boolean }> =>
    ask(`policy explain --network ${setup.clientOn?.[0] ?? "lab"} ${caller} ${setup.isIpv6 ? `[${address}]` : address}:${port}`);
  const warnings = async (): Promise<string[]> => (await ask("status")).Warnings.filter((one: string) => one.includes(`${name} listens`));
  const domain = async () => (await ask("domain ls")).find(({ Domain }: { Domain: string }) => Domain === `${name}.internal`);
  const visit = (): Promise<string> => doors.status(addressOf(0), `https://${name}.internal/`, "-k");

  printed = "";
  expect(await connect()).toBe(experienced);
  const sentences = new Set<string>();

  const explained = await explain();
  expect(explained.Cause).toBe(setup.needsPackets ? "" : cause);
  if (!setup.needsPackets) sentences.add(explained.Diagnosis);

  const rows = () =>
    printed
      .split("\n")
      .slice(0, -1)
      .map((line) => JSON.parse(line))
      .filter((one) => one.Client === caller && one.Server.startsWith(name));
  if (setup.fault) {
    // The map draws faults themselves.
    await expect.poll(() => rows().findLast((one) => one.Verdict !== "dropped")).toMatchObject({ Diagnosis: explained.Diagnosis });
    expect(explained.Allowed).toBe(false);
  } else if (!setup.sendsNothing) {
    await eventually("weft connections has a cause", () => rows().some((one) => one.Cause !== ""), 10_000).catch(() =>
      expect.fail(printed),
    );
    const last = new Map(rows().map((one) => [`${one.ClientPort} ${one.Reason}`, one]));
    for (const one of last.values()) {
      expect(one).toMatchObject({ Cause: cause, Verdict: expect.stringMatching(/failed|dropped/), Rule: "" });
      sentences.add(one.Diagnosis);
    }
    const drops = await eventually("the map has it", () => {
      const calls = summarise(traffic).calls.filter(({ from }) =>
        published === undefined ? from.ends.some((end) => end.name === caller) : [caller, "internet"].includes(from.name),
      );
      const found = calls.filter(({ to }) => to.label.startsWith(name)).flatMap((call) => call.drops);
      return found.length > 0 ? found : null;
    });
    expect(new Set(drops.map(({ reason }) => reason))).toEqual(new Set([cause]));
    for (const drop of drops) sentences.add(drop.text);
  }

  const isWarned = ps?.startsWith("(") ?? false;
  if (setup.steps.some((step) => step.startsWith("run"))) {
    if (ps === undefined) expect((await row()).Status).toMatch(/^Up [^(]*$/);
    else expect((await row()).Status).toContain(ps);
  }
  expect(await warnings()).toEqual(isWarned ? [expect.stringContaining(explained.Diagnosis)] : []);

  if (setup.hasDomain) {
    await eventually("visitors get a 502", async () => (await visit()).startsWith("502"));
    await eventually("the door serves", async () => !/door|certificate/.test((await domain()).Problem));
    expect((await domain()).Open).toBe(false);
    sentences.add((await domain()).Problem);
  }
  expect([...sentences]).toEqual([expect.stringMatching(text)]);

  if (setup.remedy === undefined) return;
  await weft(setup.remedy === "advice" ? /`weft (.*)`/.exec(explained.Diagnosis)![1]! : named(setup.remedy));
  if (setup.hasDomain) {
    await eventually("visitors get an answer", async () => (await visit()) === "200 ok");
    expect(await domain()).toMatchObject({ Open: true, Problem: "" });
  } else {
    await eventually("it works", async () => (await connect()) === "works");
    expect(await explain()).toMatchObject({ Allowed: true, Cause: "" });
  }
  expect([(await row()).Status, await warnings()]).toEqual([expect.stringMatching(/^Up [^(]*$/), []]);
});

test("a domain whose member refuses the door isn't open", async () => {
  await weft("service create --network lab --domain shy.internal shy");
  await weft("run -qd --name shy-1 --service shy --ingress 10.99.0.0/24 -- SERVE :: 80");
  await eventually("visitors get a 502", async () => (await doors.status(addressOf(0), "https://shy.internal/", "-k")).startsWith("502"));
  await eventually("domain ls says why", async () => (await weft("domain ls")).includes("sandbox shy-1 blocks the front door"));
  expect(await weft("domain ls")).toMatch(/^shy\.internal .* closed, see below$/m);
  expect(await weft("status")).toContain("sandbox shy-1 blocks the front door");
});

test("all views are content with what works, also with a published port that the program doesn't use", async () => {
  await weft("run -qd --name fine --network lab -p 8005:80 -p 8006:443 -- SERVE :: 80");
  await weft("sandbox create --network lab guest");
  const argv = ["python3", "-c", CLIENT, await addressIn("fine", "lab", false), "80", "tcp"];
  const guest = await daemon.enter("guest");
  await eventually("it works", async () => (await guest.must(argv)).trim() === "works");
  await eventually("weft connections has it", () => /"Client":"guest".*"ReceivedBytes":[1-9].*"Verdict":"allowed"/.test(printed));
  expect(await weft("policy explain guest fine:80")).toBe("allowed on network lab: nothing limits either of them\n");
  expect(await weft("policy explain guest fine:81")).toBe(
    "fails on network lab: port closed\n  sandbox fine listens on port 80, not on 81: make the two ports match\n",
  );
  expect(await weft("ps -f name=fine --format {{.Status}}")).not.toContain("(");
  expect(await weft("status")).not.toContain("fine");
});

test("explain only names a fault that cuts every such connection", async () => {
  await weft("service create --network lab twins");
  for (const name of ["twin-1", "twin-2"]) await weft(`run -qd --name ${name} --service twins -- SERVE :: 80`);
  await weft("sandbox create --network lab tester");
  const isCut = async (server: string): Promise<boolean> => (await weft(`policy explain tester ${server}`)).includes(": fault");
  for (const [fault, cutOff, open] of [
    ["--from tester --to twin-1 --port 80/tcp --cut --reject", ["twin-1:80"], ["twin-1:81", "twin-1:80/udp", "twin-1", "twins:80"]],
    ["--from twin-1 --to tester --cut", ["twin-1:80"], ["twin-1:80/udp", "twin-2:80"]],
    ["--from twin-1 --to tester --port 80 --both --cut", [], ["twin-1:80"]],
    ["--from tester --to twins --loss 50%", [], ["twins:80"]],
    ["--from tester --to 192.0.2.7 --cut", ["192.0.2.7:80"], ["192.0.2.8:80", "twin-1:80"]],
    ["--from tester --to host --cut", ["192.0.2.8:80", "example.com:443", "10.70.0.1:80"], ["twin-1:80"]],
  ] as const) {
    await weft(`fault add --for 1m ${fault}`);
    for (const server of cutOff) expect(await isCut(server), `${fault}: ${server}`).toBe(true);
    for (const server of open) expect(await isCut(server), `${fault}: ${server}`).toBe(false);
    await weft("fault rm --all");
  }
});

test("a paused member isn't reported, because it wakes for its own address, too", async () => {
  await weft("service create --network lab --sleep 2s,pause dozy");
  await weft("run -qd --name dozy-1 --service dozy -- SERVE :: 80");
  await weft("sandbox create --network lab waker");
  await eventually("it serves", async () => (await weft("logs dozy-1")).includes("serving"));
  await eventually("it sleeps", async () => (await weft("ps -f name=dozy-1")).includes("Asleep"));
  for (const name of ["dozy", "dozy-1"]) expect(await weft(`policy explain waker ${name}:80`)).toMatch(/^allowed/);
  const argv = ["python3", "-c", CLIENT, await addressIn("dozy-1", "lab", false), "80", "tcp"];
  expect((await (await daemon.enter("waker")).must(argv)).trim()).toBe("works");
});

/** Greets at port 22 as an SSH server does. */
const SSH_SERVER = `
import socket, threading
ssh = socket.create_server(("0.0.0.0", 22))
def greet():
    while True:
        with ssh.accept()[0] as one:
            try:
                one.sendall(b"SSH-2.0-OpenSSH_10.0\\r\\n")
                one.recv(4096)
            except OSError: pass
threading.Thread(target=greet, daemon=True).start()
`;

test("with SSH beside the web server, the advice has both ports, and the site is only open at the right one", async () => {
  await weft("service create --network lab --domain git.internal git");
  await daemon.must("run", "-qd", "--name", "gitea", "--service", "git", "--", "python3", "-c", SSH_SERVER + SERVER, "0.0.0.0", "3000");
  const warnings = async (): Promise<string[]> => {
    const all: { Code: string; Subject: { Name: string }; Remedy: string }[] = JSON.parse(await weft("status --format json")).Diagnostics;
    return all.filter(({ Subject }) => Subject.Name === "gitea").map(({ Code, Remedy }) => `${Code}: ${Remedy}`);
  };
  const isOpen = async (): Promise<boolean> =>
    JSON.parse(await weft("domain ls --format json")).find(({ Domain }: { Domain: string }) => Domain === "git.internal").Open;
  const visit = (): Promise<string> => doors.status(addressOf(0), "https://git.internal/", "-k");
  const soon = { timeout: 60_000 };

  const ofBoth = "port-not-listening: give git.internal of service git the option port=22 or port=3000, whichever serves HTTP";
  await expect.poll(warnings, soon).toEqual([ofBoth]);
  await weft("service update --domain-add git.internal,port=22 git");
  await expect.poll(warnings, soon).toEqual(["domain-protocol: run `weft service update --domain-add git.internal,port=3000 git`"]);
  expect(await isOpen()).toBe(false);
  await weft("service update --domain-add git.internal,port=3000 git");
  await expect.poll(visit, soon).toBe("200 ok");
  await expect.poll(warnings, soon).toEqual([]);
  expect(await isOpen()).toBe(true);
});

test("with the web server on loopback, the advice doesn't choose the only open port", async () => {
  await weft("service create --network lab --domain vite.internal vite");
  await daemon.must("run", "-qd", "--name", "dev", "--service", "vite", "--", "python3", "-c", SSH_SERVER + SERVER, "127.0.0.1", "5173");
  const problem = async (): Promise<string> =>
    JSON.parse(await weft("domain ls --format json")).find(({ Domain }: { Domain: string }) => Domain === "vite.internal").Problem;
  await expect.poll(problem, { timeout: 60_000 }).toMatch(/if port 22 has its web server, run .* It also has port 5173 on loopback/);
});
