// A host whose sandboxes look up names that dnsmasq answers, on an internet of one machine that has all of their addresses. Everything that
// dnsmasq says lives for one second.
//
//   n<number>.example.com       an address of its own, in each family
//   alias<number>.example.com   an alias of an alias of a name elsewhere, up to ALIASES
//   many.example.com            100 addresses in each family, which need TCP
//   mirror.example.com          a service, _http._tcp, which edge9.cdn.example has
//   inside.example.com          the gateway of network lab
//   other.example.net           a name that nobody is allowed to look up
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Daemon } from "../daemon.ts";
import type { Host, Lab } from "../hosts.ts";

export const ALIASES = 200;
const SERVER_ADDRESS = "10.99.0.2";
/** The port that answers on the internet. */
export const OPEN_PORT = 443;

const numbers = (count: number): number[] => Array.from({ length: count }, (_, index) => index + 1);

const ANSWERS = [
  "synth-domain=example.com,93.184.0.0,93.184.255.255,n*",
  "synth-domain=example.com,2a00:1450::/112,n*",
  ...numbers(100).map((n) => `host-record=many.example.com,93.185.0.${n},2a00:1451::${n}`),
  ...numbers(ALIASES).flatMap((n) => [
    `cname=alias${n}.example.com,front${n}.cdn.example`,
    `cname=front${n}.cdn.example,edge${n}.cdn.example`,
    `host-record=edge${n}.cdn.example,93.186.0.${n},2a00:1452::${n}`,
  ]),
  `srv-host=_http._tcp.mirror.example.com,edge9.cdn.example,443`,
  "host-record=inside.example.com,10.81.0.1,fd81::1",
  "host-record=other.example.net,93.187.0.1",
];

export interface NameWorld {
  readonly daemon: Daemon;
  readonly host: Host;
  readonly outside: Host;
}

export async function nameWorld(lab: Lab): Promise<NameWorld> {
  const [host, outside] = [await lab.host("h"), await lab.host("out")];
  await lab.wire([host, "eth0", "10.99.0.1/24", "fd99::1/64"], [outside, "eth0", `${SERVER_ADDRESS}/24`, "fd99::2/64"]);
  await outside.ip(["93.184.0.0/14", "2a00:1450::/30"].map((range) => `route add local ${range} dev lo`).join("\n"));
  await host.ip(`route add default via ${SERVER_ADDRESS}\nroute add default via fd99::2`);
  await lab.background(outside, ["python3", "-c", GREETER, String(OPEN_PORT)]).until(/serving/);

  const folder = mkdtempSync(join(tmpdir(), `${lab.prefix}-names-`));
  lab.defer(() => rmSync(folder, { recursive: true }));
  const [answers, resolvConf] = [join(folder, "dnsmasq.conf"), join(folder, "resolv.conf")];
  writeFileSync(answers, `${ANSWERS.join("\n")}\n`);
  writeFileSync(resolvConf, `nameserver ${SERVER_ADDRESS}\n`);
  const dnsmasq = lab.background(outside, [
    ...["dnsmasq", "--keep-in-foreground", "--user=root", "--pid-file=", "--log-facility=-", `--conf-file=${answers}`],
    ...["--no-resolv", "--no-hosts", "--bind-interfaces", `--listen-address=${SERVER_ADDRESS}`, "--local-ttl=1", "--auth-ttl=1"],
  ]);
  await dnsmasq.until(/started/);
  const daemon = await Daemon.start(lab, host, { args: ["--set", `resolvConf=${resolvConf}`] });
  await daemon.must("network", "create", "--subnet", "10.81.0.0/24", "--ipv6", "--subnet", "fd81::/64", "lab");
  return { daemon, host, outside };
}

/** Sends "hello" to every client. */
export const GREETER = `
import socket, socketserver, sys
class Greeter(socketserver.BaseRequestHandler):
    def handle(self):
        try:
            self.request.sendall(b"hello\\n")
            self.request.shutdown(socket.SHUT_WR)
            while self.request.recv(9999): pass
        except OSError: pass
class Server(socketserver.ThreadingTCPServer):
    address_family = socket.AF_INET6; allow_reuse_address = True; daemon_threads = True; request_queue_size = 1000
server = Server(("::", int(sys.argv[1])), Greeter)
print("serving", flush=True)
server.serve_forever()`;

/**
 * Looks up names and connects to an address of each family, from several threads, for the numbers from the first to the second argument.
 * Every tenth time, connects to an address that it has known since its start. Prints each failure, and finally the number of connections.
 */
const VISITOR = `
import random, socket, sys, threading
first, last, ALIASES = map(int, sys.argv[1:])
made = 0
lock = threading.Lock()
def visit(name, place):
    global made
    try:
        with socket.create_connection(place[:2], 20) as s: answer = s.makefile("rb").read()
        if answer != b"hello\\n": raise OSError("it says %r" % answer)
    except OSError as e: return print(name, place[0], e, flush=True)
    with lock: made += 1
def look(name):
    found = socket.getaddrinfo(name, ${OPEN_PORT}, type=socket.SOCK_STREAM)
    return [random.choice([place for family, _, _, _, place in found if family == one]) for one in (socket.AF_INET, socket.AF_INET6)]
kept = look("many.example.com")
def work(begin):
    for n in range(begin, last, 8):
        name = {1: "many", 2: "alias%d" % (n % ALIASES + 1), 3: "n%d" % (n % 50)}.get(n % 10, "n%d" % n) + ".example.com"
        try: places = kept if n % 10 == 0 else look(name)
        except OSError as e: print(name, e, flush=True)
        else:
            for place in places: visit(name, place)
threads = [threading.Thread(target=work, args=[first + n]) for n in range(8)]
for thread in threads: thread.start()
for thread in threads: thread.join()
print("made", made)`;

/** Runs the visitor in sandbox `box`. */
export const visit = async (daemon: Daemon, first: number, last: number): Promise<string> => {
  const program = ["python3", "-c", VISITOR, String(first), String(last), String(ALIASES)];
  const { stdout, stderr } = await daemon.cli(["sandbox", "exec", "box", "--", ...program], { timeoutMs: 600_000 });
  return (stderr + stdout).trim();
};

/**
 * Makes other programs in sandbox `box` look up names and connect, twice each. They use their own resolver libraries. Returns the output of
 * each.
 */
export async function visitBy(daemon: Daemon, first: number, last: number): Promise<readonly string[]> {
  const node = `
const [dns, net] = [require("dns").promises, require("net")];
const visit = (host) => new Promise((resolve, reject) => net.connect(${OPEN_PORT}, host).on("error", reject).on("data", resolve));
(async () => {
  for (let n = ${first}; n < ${last}; n++) {
    for (const name of ["n" + n, "alias" + (n % ${ALIASES} + 1), "many"]) {
      for (const resolve of ["resolve4", "resolve6"]) process.stdout.write(await visit((await dns[resolve](name + ".example.com")).at(-1)));
    }
  }
})();`;
  const shell = (command: string): string =>
    `for n in $(seq ${first} ${last - 1}); do for name in n$n alias$((n % ${ALIASES} + 1)) many; do ${command}; done; done`;
  const programs = [
    [process.execPath, "-e", node],
    ["sh", "-c", shell(`for family in 4 6; do curl -sS --http0.9 -$family http://$name.example.com:${OPEN_PORT}/; done`)],
    ["sh", "-c", shell(`for again in 1 2; do busybox nc -w 20 $name.example.com ${OPEN_PORT} < /dev/null; done`)],
  ];
  const outcomes = await Promise.all(programs.map((argv) => daemon.cli(["sandbox", "exec", "box", "--", ...argv], { timeoutMs: 200_000 })));
  return outcomes.map(({ stdout, stderr }) => stdout + stderr);
}

/**
 * Asks for the addresses of n<first> to n<last>, one at a time, like a program in the sandbox. Returns the milliseconds for each answer.
 * Stops at the first failure.
 */
export async function ask(box: Host, first: number, last: number): Promise<number[]> {
  const program = `
import socket, struct, time
s = socket.socket(socket.AF_INET, socket.SOCK_DGRAM); s.settimeout(20); s.connect(("127.0.0.11", 53))
for n in range(${first}, ${last}):
    name = b"".join(bytes([len(label)]) + label for label in (b"n%d" % n, b"example", b"com", b""))
    begin = time.perf_counter()
    s.send(struct.pack("!HHHHHH", n % 65536, 0x100, 1, 0, 0, 0) + name + struct.pack("!HH", 1, 1))
    answer = s.recv(4096)
    took = time.perf_counter() - begin
    if answer[3] & 15: break
    print("%.3f" % (1000 * took))`;
  const { stdout } = await box.execute(["python3", "-c", program], { timeoutMs: 600_000 });
  return stdout.trim().split("\n").map(Number);
}
