// Sandboxes that reach what `--egress` names, and nothing else. Behind the host is an internet of one machine with several addresses, and the host's DNS
// server is a fake that prints each question.
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { afterAll, afterEach, beforeAll, expect, test } from "vitest";
import { ROOT } from "../../src/base/paths.ts";
import { Daemon, eventually } from "../support/daemon.ts";
import { type Background, type Host, Lab, type Outcome } from "../support/hosts.ts";
import { CLIENT, SERVER, WATCHING_SERVER } from "../support/traffic/echo-programs.ts";
import { connect } from "../support/traffic/talks.ts";

const lab = new Lab();
let host: Host;
let outside: Host;
let daemon: Daemon;
let dns: Background;

const GITHUB = "93.184.215.14";
const EXAMPLE = "93.184.215.15";
const OTHER = "93.184.215.99";
const LAN = "10.99.0.2";
beforeAll(async () => {
  [host, outside] = [await lab.host("h"), await lab.host("out")];
  await lab.wire([host, "eth0", "10.99.0.1/24"], [outside, "eth0", `${LAN}/24`]);
  await outside.ip([GITHUB, EXAMPLE, OTHER].map((address) => `address add ${address}/32 dev lo`).join("\n"));
  await host.ip(`route add default via ${LAN}`);
  for (const port of [443, 80]) await lab.background(outside, ["python3", "-c", SERVER, String(port)]).until(/serving/);
  const folder = mkdtempSync(join(tmpdir(), `${lab.prefix}-limits-`));
  lab.defer(() => rmSync(folder, { recursive: true }));
  const resolvConf = join(folder, "resolv.conf");
  writeFileSync(resolvConf, "nameserver 127.0.0.53\noptions timeout:1\n");
  const names = [`github.com=${GITHUB}`, `evil.example=${OTHER}`, `*.example.com=${EXAMPLE}`];
  dns = lab.background(host, ["python3", join(ROOT, "test/support/dns/dns-double.py"), "127.0.0.53", ...names]);
  await dns.until(/^ready$/m);
  daemon = await Daemon.start(lab, host, { args: ["--set", `resolvConf=${resolvConf}`] });
  await daemon.must("network", "create", "--subnet", "10.81.0.0/24", "--ipv6", "--subnet", "fd81::/64", "lab");
});
afterEach(() => daemon?.law());
afterAll(() => lab.dispose());

const run = (egress: string, ...argv: string[]): Promise<Outcome> =>
  daemon.cli(["run", "--rm", "--network", "lab", "--egress", egress, "--", ...argv]);
const reach = async (egress: string, ...places: string[]): Promise<string[]> =>
  (await run(egress, "python3", "-c", CLIENT, ...places)).stdout.trimEnd().split("\n");

const REFUSED = "[Errno 113] No route to host";
const UNKNOWN = "[Errno -2] Name or service not known";

test("a program reaches the names that it is given, and hears of everything else at once", async () => {
  const places = [
    "github.com:443",
    "api.example.com:443",
    "api.example.com:80",
    "example.com:443",
    "evil.example:443",
    `${OTHER}:443`,
    `${LAN}:443`,
  ];
  const { stdout, stderr } = await run("github.com,*.example.com:443", "python3", "-c", CLIENT, ...places);
  if (stdout === "") throw new Error(stderr + daemon.log);
  expect(stdout.trimEnd().split("\n")).toEqual(["yes", "yes", REFUSED, UNKNOWN, UNKNOWN, REFUSED, REFUSED]);
  expect(stderr).toMatch(/^weft: refused: /m);
  for (const wanted of ["evil.example (", `${OTHER}:443 (once)`, `${LAN}:443 (once)`, "api.example.com:80 (once)"])
    expect(stderr).toContain(wanted);
  expect(dns.stdout).not.toContain("evil.example");
});

test("an answer never comes before the way is open, however short it lives", async () => {
  const program = `
import socket, sys
failed = 0
for n in range(200):
    try: socket.create_connection(("n%d.example.com" % n, 443), 5).close()
    except OSError as e: failed += 1; print(n, e)
print("failed", failed)`;
  const { stdout } = await run("*.example.com", "python3", "-c", program);
  expect(stdout.trim()).toBe("failed 0");
});

test("internet is everything but private addresses, and none is nothing", async () => {
  const places = [`${OTHER}:443`, `${LAN}:443`, "10.99.0.1:22", "evil.example:443"];
  expect(await reach("internet", ...places)).toEqual(["yes", REFUSED, REFUSED, "yes"]);
  expect(await reach("internet,10.99.0.2:443", ...places)).toEqual(["yes", "yes", REFUSED, "yes"]);
  expect(await reach("none", ...places, "github.com:443")).toEqual([REFUSED, REFUSED, REFUSED, UNKNOWN, UNKNOWN]);
});

test("a list from a file has one word on each line, and none of them together is another name", async () => {
  expect(await reach("github.com\nexample.com\n", "github.com:443", "github.comexample.com:443")).toEqual(["yes", UNKNOWN]);
});

test("programs of the host are reached by the address that the refusal of localhost names", async () => {
  await lab.background(host, ["python3", "-c", WATCHING_SERVER, "11434"]).until(/serving/);
  expect((await run("localhost:11434", "true")).stderr).toContain("use the host's address on the sandbox's network: its gateway");
  const { stdout } = await daemon.cli(["network", "inspect", "--format", "{{range .IPAM.Config}}{{.Gateway}} {{end}}", "lab"]);
  const gateways = stdout.trim().split(" ");
  const places = gateways.map((address) => `${address}:11434`);
  expect(await reach(gateways.join(), ...places)).toEqual(["yes", "yes"]);
});

test("a neighbour by its name, at the port that is allowed, and as long as it is there", async () => {
  await daemon.must("run", "-d", "--name", "db", "--network", "lab,ip=10.81.0.50", "--", "python3", "-c", SERVER, "5432");
  await eventually("db serves", async () => (await daemon.must("logs", "db")).includes("serving"));
  expect(await reach("db:5432", "db:5432", "db.lab:5432", "db:22", "10.81.0.50:5432")).toEqual(["yes", "yes", REFUSED, "yes"]);
  expect(await reach("none", "db:5432")).toEqual([REFUSED]);
  await daemon.must("sandbox", "create", "--network", "lab", "--egress", "db:5432", "box");
  const ask = (): Promise<string> => daemon.must("sandbox", "exec", "box", "--", "python3", "-c", CLIENT, "db:5432");
  expect(await ask()).toBe("yes");
  await daemon.must("rm", "-f", "db");
  // Another sandbox gets the address, and isn't db.
  await daemon.must("run", "-d", "--name", "web", "--network", "lab,ip=10.81.0.50", "--", "python3", "-c", SERVER, "5432");
  await eventually("web serves", async () => (await daemon.must("logs", "web")).includes("serving"));
  const again = (): Promise<string> => daemon.must("sandbox", "exec", "box", "--", "python3", "-c", CLIENT, "10.81.0.50:5432");
  await eventually("the address is closed", async () => (await again()) === REFUSED);
  await daemon.must("rm", "-f", "web", "box");
});

test("others reach it by its published port, and get answers", async () => {
  await daemon.must(
    "run",
    "-d",
    "--name",
    "server",
    "--network",
    "lab",
    "--egress",
    "none",
    "-p",
    "8080:80",
    "--",
    "python3",
    "-c",
    SERVER,
    "80",
  );
  const ask = async (from: Host): Promise<string> => (await from.must(["python3", "-c", CLIENT, "10.99.0.1:8080"])).trim();
  await eventually("it serves", async () => (await ask(outside)) === "yes");
  expect(await ask(host)).toBe("yes");
  await daemon.must("rm", "-f", "server");
});

test("open names and connections survive a crash of the daemon, and what is forbidden stays so", async () => {
  await daemon.must("sandbox", "create", "--network", "lab", "--egress", "github.com", "box");
  const box = await daemon.enter("box");
  const talk = lab.background(box, [
    "python3",
    "-c",
    `
import socket, sys
s = socket.create_connection(("${GITHUB}", 443), 5); s.settimeout(60)
for line in sys.stdin: s.sendall(line.encode()); print(s.recv(99).decode(), end="", flush=True)`,
  ]);
  // It has an address and no name, so it isn't let out.
  expect(await talk.ended).toBe(1);
  const looked = async (): Promise<string> =>
    await daemon.must("sandbox", "exec", "box", "--", "python3", "-c", `import socket; print(socket.gethostbyname("github.com"))`);
  expect(await looked()).toBe(GITHUB);
  const open = lab.background(box, talk.argv.slice(talk.argv.indexOf("python3")));
  open.child.stdin!.write("before\n");
  await open.until(/before/);
  for (const again of ["kill", "replace"] as const) {
    if (again === "kill") {
      await daemon.killWeft();
      await daemon.start();
    } else {
      await daemon.replace();
    }
    open.child.stdin!.write(`after ${again}\n`);
    await open.until(new RegExp(`after ${again}`));
    const client = await box.must(["python3", "-c", CLIENT, `${GITHUB}:443`, `${OTHER}:443`]);
    expect(client.trim().split("\n")).toEqual(["yes", REFUSED]);
  }
  await open.end();
  await daemon.must("rm", "box");
});

test("a network's list holds for all of its sandboxes, beside their own", async () => {
  await daemon.must("network", "create", "--subnet", "10.82.0.0/24", "-o", "weft.egress=github.com,evil.example", "agents");
  const ask = async (...options: string[]): Promise<string[]> => {
    const places = ["github.com:443", "evil.example:443", "api.example.com:443"];
    return (await daemon.must("run", "--rm", "--network", "agents", ...options, "--", "python3", "-c", CLIENT, ...places)).split("\n");
  };
  expect(await ask()).toEqual(["yes", "yes", UNKNOWN]);
  expect(await ask("--egress", "github.com,api.example.com")).toEqual(["yes", UNKNOWN, UNKNOWN]);
  expect(await ask("--egress", "internet")).toEqual(["yes", "yes", UNKNOWN]);
  await daemon.must("network", "rm", "agents");
});

test("the program can't leave the sandbox's network", async () => {
  const program = `
grep -E '^(Cap(Prm|Eff|Amb)|NoNewPrivs|Groups)' /proc/self/status
id -u; echo $HOME; ls -A /run
nsenter --net=/proc/1/ns/net true 2>&1 | head -1
ping -c 1 -W 2 ${GITHUB} > /dev/null && echo pings`;
  const { stdout, stderr } = await daemon.cli([
    ...["run", "--rm", "--network", "lab", "--egress", GITHUB, "--user", "nobody", "--", "sh", "-c", program],
  ]);
  const lines = stdout.trim().split("\n");
  expect(lines.slice(0, 5)).toEqual([
    "Groups:\t65534 ",
    ...["CapPrm", "CapEff", "CapAmb"].map((set) => `${set}:\t0000000000000000`),
    "NoNewPrivs:\t1",
  ]);
  expect(lines.slice(5)).toEqual([
    "65534",
    "/nonexistent",
    expect.stringMatching(/nsenter: .*(Permission denied|Operation not permitted)/),
    "pings",
  ]);
  expect(stderr).toBe("");
  // The daemon's sockets are hidden too: by /dev/null, since they aren't in /run here.
  const sockets = [daemon.socket, join(dirname(daemon.socket), "cni.sock")].join(" ");
  await host.must(["sh", "-c", `for one in ${sockets}; do test -S $one; done`]);
  const vsock = `python3 -c 'import socket; socket.socket(socket.AF_VSOCK)' 2>&1 | tail -1`;
  const asRoot = await run("none", "sh", "-c", `ls -l ${sockets} | cut -c1-3; ${vsock}; nsenter --net=/proc/1/ns/net true`);
  expect(asRoot.stdout.trim().split("\n")).toEqual(["crw", "crw", "OSError: [Errno 97] Address family not supported by protocol"]);
  expect(asRoot.code).not.toBe(0);
  expect(asRoot.stderr).toMatch(
    /the program runs as root, which can bypass --egress through the host's file system: use --user to run it as another user/,
  );
  await daemon.must(
    "run",
    "-d",
    "--name",
    "quiet",
    "--network",
    "lab",
    "--egress",
    "none",
    "--user",
    "nobody",
    "--",
    "sh",
    "-c",
    "id -u; cat /proc/self/status; sleep 60",
  );
  const status = await eventually(
    "it has started",
    async () => /NoNewPrivs:\t1[\s\S]*/.test(await daemon.must("logs", "quiet")) && daemon.must("logs", "quiet"),
  );
  expect(status).toMatch(/^65534\n[\s\S]*CapEff:\t0000000000000000\n/);
  await daemon.must("rm", "-f", "quiet");
});

test("neither can those that are started there later, unless their user says so", async () => {
  await daemon.must("sandbox", "create", "--network", "lab", "--egress", "none", "box");
  const program = "grep -E '^(CapEff|NoNewPrivs)' /proc/self/status; id -u; ls -A /run | wc -l";
  const started = async (...options: string[]): Promise<string[]> => {
    const { stdout } = await daemon.cli(["exec", ...options, "box", "--", "sh", "-c", program]);
    return stdout.trim().replaceAll("\t", " ").split("\n");
  };
  const confined = ["CapEff: 0000000000000000", "NoNewPrivs: 1"];
  expect(await started()).toEqual([...confined, "0", "0"]);
  expect(await started("--user", "nobody")).toEqual([...confined, "65534", "0"]);
  const [capabilities, newPrivileges, , files] = await started("--privileged");
  expect(capabilities).not.toBe(confined[0]);
  expect(newPrivileges).toBe("NoNewPrivs: 0");
  expect(Number(files)).toBeGreaterThan(0);
  const seen = join(daemon.stateDir, "seen");
  await daemon.must("exec", "-d", "box", "--", "sh", "-c", `(${program}) > ${seen}.new 2>&1; mv ${seen}.new ${seen}`);
  const detached = await eventually("the program in the background has looked", () => existsSync(seen) && readFileSync(seen, "utf8"));
  expect(detached).toMatch(/^CapEff:\t0{16}\nNoNewPrivs:\t1\n0\n0\n/);
  await daemon.must("rm", "box");
});

test("names of another server count, if that may be asked", async () => {
  const server = lab.background(outside, ["python3", join(ROOT, "test/support/dns/dns-double.py"), LAN, `corp.example=${OTHER}`]);
  await server.until(/^ready$/m);
  const ask = async (egress: string): Promise<string> =>
    (
      await daemon.cli([
        "run",
        "--rm",
        "--network",
        "lab",
        "--dns",
        LAN,
        "--egress",
        egress,
        "--",
        "python3",
        "-c",
        CLIENT,
        "corp.example:443",
      ])
    ).stdout;
  expect(await ask(`corp.example,${LAN}:53`)).toBe("yes\n");
  expect(await ask("corp.example")).toMatch(/^\[Errno -3\]/);
  await server.end();
});

test("the example runs on the predefined network", async () => {
  const env = { ...process.env, PATH: `${join(ROOT, "bin")}:${process.env.PATH}`, WEFT_SOCKET: daemon.socket };
  const agent = lab.background(host, [join(ROOT, "examples/agent.sh"), "python3", "-c", CLIENT, "github.com:443", "evil.example:443"], env);
  expect(await agent.ended, agent.stderr).toBe(0);
  expect(agent.stdout.trim().split("\n")).toEqual(["yes", UNKNOWN]);
  expect(agent.stderr).toMatch(/refused: evil\.example/);
});

test("connections to a name go on when a sandbox gets a list that has it", async () => {
  await daemon.must("sandbox", "create", "--network", "lab", "box");
  const box = await daemon.enter("box");
  const [allowed, other] = [await connect(box, GITHUB, "443"), await connect(box, OTHER, "443")];
  await daemon.must("sandbox", "update", "--egress", "internet", "box");
  await Promise.all([allowed, other].map(({ says }) => says("still here")));
  await daemon.must("sandbox", "update", "--egress", "github.com", "box");
  await other.talk.until(/^reset$/m);
  await allowed.says("and here");
  await Promise.all([allowed, other].map(({ talk }) => talk.end()));
  await daemon.must("rm", "box");
});

test("what means nothing is refused, and changes nothing", async () => {
  const before = await daemon.state();
  const refusal = async (...args: string[]): Promise<string> => {
    const { code, stderr } = await daemon.cli(["sandbox", "create", "--network", "lab", ...args, "bad"]);
    expect(code).not.toBe(0);
    return stderr.trim();
  };
  expect(await refusal("--egress", "github.com:0")).toMatch(/egress "github.com:0": use a port from 1 to 65535/);
  expect(await refusal("--egress", "none,github.com")).toMatch(/"none" allows nothing, so it can't be combined with github.com/);
  expect(await refusal("--egress", "10.1.0.1/16")).toMatch(/it should be 10.1.0.0\/16, because host bits are set/);
  expect(await refusal("--egress", "http://github.com/a")).toMatch(/egress "http:\/\/github.com\/a": an allowlist can't restrict paths/);
  const onHost = await daemon.cli(["sandbox", "create", "--network", "host", "--egress", "github.com", "bad"]);
  expect(onHost.stderr).toMatch(/conflicting options: egress and the host's network/);
  for (const detach of [[], ["-d"]]) {
    const { stderr } = await daemon.cli(["run", ...detach, "--network", "lab", "--user", "nobody-here", "--", "true"]);
    expect(stderr).toMatch(/\/etc\/passwd has no user nobody-here: create one with `useradd -m nobody-here`/);
  }
  expect((await daemon.cli(["network", "create", "-o", "weft.egress=*.*", "bad"])).stderr).toMatch(/invalid egress "\*\.\*"/);
  expect(await daemon.state()).toBe(before);
});
