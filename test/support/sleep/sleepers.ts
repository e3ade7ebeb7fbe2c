// Members of services that sleep, and their clients. A client of UDP sends only once, so its answer shows that the datagram has waited.
import { fileURLToPath } from "node:url";
import { type Daemon, eventually } from "../daemon.ts";
import type { Host } from "../hosts.ts";
import { type Kind, PYTHON } from "../topologies/routed-host.ts";

export const PORT = 5000;

/** The command of a server that starts to listen after so many seconds. */
export const lateServer = (seconds: number): string[] => [
  ...["/usr/bin/python3", "-I", "-S", fileURLToPath(new URL("late-server.py", import.meta.url))],
  String(seconds),
];

export interface MemberRow {
  readonly Name: string;
  readonly State: string;
  readonly Sleep: string;
}

export const membersOf = async (daemon: Daemon, service: string): Promise<MemberRow[]> =>
  (await daemon.must("service", "ps", "--format", "{{json .}}", service)).split("\n").flatMap((line) => (line ? JSON.parse(line) : []));

/** Starts a member, and waits until it listens. */
export async function startMember(daemon: Daemon, service: string, name: string, seconds: number, ...flags: string[]): Promise<void> {
  await daemon.must("run", "-d", "--name", name, "--service", service, ...flags, "--", ...lateServer(seconds));
  await eventually(`${name} listens`, async () => (await daemon.must("logs", name)).includes("listening"));
}

/** Waits until the member's program is stopped or paused. */
export async function fallenAsleep(daemon: Daemon, name: string): Promise<void> {
  // The log of a daemon that has replaced another may begin with either event.
  const isEvent = (line: string): boolean => /a member of a service (is asleep|wakes)/.test(line) && line.includes(`"${name}"`);
  await eventually(`${name} is asleep`, () => daemon.log.split("\n").findLast(isEvent)?.includes("is asleep"));
}

const CLIENTS = `
import socket, sys, threading
address, port, kind, count = sys.argv[1], int(sys.argv[2]), sys.argv[3], int(sys.argv[4])
family, *_, place = socket.getaddrinfo(address, port)[0]
answers = [""] * count
def call(n):
    s = socket.socket(family, socket.SOCK_STREAM if kind == "tcp" else socket.SOCK_DGRAM); s.settimeout(40)
    try: s.connect(place); s.send(b"%d" % n); answers[n] = s.recv(999).decode()
    except OSError as error: answers[n] = type(error).__name__
threads = [threading.Thread(target=call, args=(n,)) for n in range(count)]
for one in threads: one.start()
for one in threads: one.join()
print("\\n".join(answers))`;

/** Returns what each of `count` clients got: "PID WORD FOLDER NUMBER", or the name of its error. */
export const call = async (from: Host, address: string, kind: Kind = "tcp", count = 1, port = PORT): Promise<string[]> =>
  (await from.must([...PYTHON, CLIENTS, address, String(port), kind, String(count)], { timeoutMs: 60_000 })).trim().split("\n");

/** The answers that `count` clients must get from one server. */
export const answersLike = ([first = ""]: readonly string[], count: number): string[] =>
  Array.from({ length: count }, (_, n) => `${/^\d+ \S+ \S+/.exec(first)?.[0]} ${n}`);
