// Machines that send their frames to `weft gvproxy` by other ways than a socket of their own: /connect of the API, and standard input. A test
// stands for the machine, so there is no emulation.
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { connect, type Socket } from "node:net";
import { join } from "node:path";
import { PassThrough, type Readable, type Writable } from "node:stream";
import { afterAll, beforeAll, expect, test } from "vitest";
import { type Framing, Reframe } from "../../src/gvproxy/frames.ts";
import { eventually } from "../support/daemon.ts";
import { Lab } from "../support/hosts.ts";
import { Gvproxy } from "../support/machines/gvproxy.ts";
import { User } from "../support/rootless.ts";

const lab = new Lab();
let user: User;
let gvproxy: Gvproxy;

beforeAll(async () => {
  user = await User.on(lab, await lab.host("home")); // which has no network
  gvproxy = await Gvproxy.start(user, "weft", "-listen-vfkit", `unixgram://${join(user.home, "run/vfkit")}`);
});
afterAll(() => lab.dispose());

const hex = (text: string): Buffer => Buffer.from(text.replaceAll(/[ :.]/g, ""), "hex");
const ipv4 = (text: string): Buffer => Buffer.from(text.split(".").map(Number));
/** RFC 826: who has `target`? */
const arpRequest = (mac: string, from: string, target: string): Buffer =>
  Buffer.concat([hex("ffffffffffff"), hex(mac), hex("0806 0001 0800 0604 0001"), hex(mac), ipv4(from), Buffer.alloc(6), ipv4(target)]);

/** Asks for the gateway until it answers, and returns its MAC address. */
async function gatewayOf(input: Readable, output: Writable, framing: Framing, mac: string): Promise<string> {
  const answers = input.pipe(new Reframe(framing, "qemu"));
  const frames = new Reframe("qemu", framing);
  frames.pipe(output);
  const request = arpRequest(mac, "192.168.127.77", "192.168.127.1");
  const send = (): boolean => frames.write(Buffer.concat([Buffer.from([0, 0, 0, request.length]), request]));
  const timer = setInterval(send, 200);
  try {
    send();
    let received = Buffer.alloc(0); // an answer may come in two pieces
    for await (const chunk of answers as AsyncIterable<Buffer>) {
      received = Buffer.concat([received, chunk]);
      const at = received.indexOf(hex("0806 0001 0800 0604 0002"));
      if (at >= 0 && received.length >= at + 16) return received.toString("hex", at + 10, at + 16);
    }
    throw new Error("the stream ended without an answer");
  } finally {
    clearInterval(timer);
  }
}

const leases = async (): Promise<Record<string, string>> => JSON.parse((await gvproxy.ask("/services/dhcp/leases")).body);

test("a machine that comes by /connect gets an address, which it keeps", async () => {
  const mac = "5a:94:ef:e4:0c:11";
  const socket: Socket = connect(gvproxy.path("api"));
  socket.write("POST /connect HTTP/1.1\r\nHost: gvproxy\r\n\r\n");
  const gateway = await gatewayOf(socket, socket, "qemu", mac);
  expect(await leases()).toEqual({
    "192.168.127.1": gateway.replace(/..(?!$)/g, "$&:"),
    "192.168.127.2": "5a:94:ef:e4:0c:ee",
    "192.168.127.3": mac,
  });
  expect(JSON.parse((await gvproxy.ask("/cam")).body)).toEqual({ [mac]: 1 });
  expect(JSON.parse((await gvproxy.ask("/stats")).body).BytesReceived).toBeGreaterThan(0);
  socket.destroy();
  const again = connect(gvproxy.path("api"));
  again.write("POST /connect HTTP/1.1\r\nHost: gvproxy\r\n\r\n");
  await gatewayOf(again, again, "qemu", mac);
  expect(Object.keys(await leases())).toHaveLength(3);
  // No station has this address, and the daemon goes on.
  const refused = connect(gvproxy.path("api"));
  refused.write("POST /connect HTTP/1.1\r\nHost: gvproxy\r\n\r\n");
  await expect(gatewayOf(refused, refused, "qemu", "ff:ff:ff:ff:ff:ff")).rejects.toThrow();
  expect(Object.keys(await leases())).toHaveLength(3);
});

test("vfkit's and libkrun's programs send datagrams from a socket of their own", async () => {
  const request = arpRequest("5a:94:ef:e4:0c:ee", "192.168.127.2", "192.168.127.1").toString("hex");
  const peer = `import socket
own = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM); own.bind("${user.home}/run/vfkit-krun.sock"); own.connect("run/vfkit"); own.settimeout(10)
own.send(b"VFKT"); own.send(bytes.fromhex("${request}"))
while (frame := own.recv(2000))[12:22].hex() != "08060001080006040002": pass
print(frame[28:32].hex())`;
  expect(await user.must("python3", "-c", peer)).toBe("c0a87f01\n");
});

test("another machine comes by the command line", async () => {
  const [folder] = (await user.must("sh", "-c", "ls -d run/weft-gvproxy-*")).trim().split("\n");
  const line = [
    "--socket",
    join(user.home, folder!, "weft.sock"),
    "vm",
    "create",
    "--network",
    "gvproxy",
    "-p",
    "127.0.0.1:8099:80",
    "second",
  ];
  expect(await user.weft(...line)).toContain("second has 192.168.127.4 on gvproxy");
  expect(await user.host.must(["ss", "-Hltn"])).toContain("127.0.0.1:8099");
});

test("standard input carries the frames of one machine, and ends the process", async () => {
  const one = user.background("weft/bin/weft", "gvproxy", "-listen-stdio", "accept", "-ssh-port", "-1");
  const { stdin, stdout } = one.child;
  // The lab reads a program's output as UTF-8, which would change the frames and their lengths.
  const frames = stdout!.setEncoding("latin1").pipe(new PassThrough({ defaultEncoding: "latin1" }));
  expect(await gatewayOf(frames, stdin!, "hyperkit", "5a:94:ef:e4:0c:ee")).toMatch(/^[0-9a-f]{12}$/);
  const ended = once(one.child, "exit");
  stdin!.end();
  expect((await ended)[0]).toBe(0);
});

test("it can be killed, and started again with the same sockets and ports", async () => {
  const log = join(user.home, "run", "log");
  const again = async (): Promise<Gvproxy> => {
    const one = await Gvproxy.start(user, "weft", "-ssh-port", "2223", "-log-file", log);
    expect(one.process.stderr).toBe("");
    return one;
  };
  await gvproxy.end();
  const killed = await again();
  killed.process.child.kill("SIGKILL");
  await killed.process.ended;
  await eventually("its port is free", async () => !(await user.host.must(["ss", "-Hltn"])).includes(":2223"));
  gvproxy = await again();
  // Its sockets are served before the daemon's API.
  await expect.poll(() => readFileSync(log, "utf8")).toContain('"msg":"ready"');
});

test("it says what keeps it from starting", async () => {
  const refused = async (...flags: string[]): Promise<string> => {
    const { code, stderr } = await user.try("weft/bin/weft", "gvproxy", "-ssh-port", "-1", ...flags);
    expect(code).toBeGreaterThan(0);
    return stderr;
  };
  expect(await refused("-listen-qemu", `unix://${gvproxy.path("qemu")}`)).toContain(
    `"${gvproxy.path("qemu")}" already exists: stop the program`,
  );
  expect(await refused("-ssh-port", "2223")).toMatch(/127\.0\.0\.1:2223\/tcp: address already in use/);
  expect(await refused("-listen-bess", "unixpacket:///x")).toContain("weft: -listen-bess: ");
  // A folder is removed just after its process has ended.
  const left = async (): Promise<string[]> => (await user.must("sh", "-c", "ls -d run/weft-gvproxy-*")).trim().split("\n");
  await expect.poll(left).toHaveLength(1);
});
