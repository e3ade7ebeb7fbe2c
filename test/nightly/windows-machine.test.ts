// What other tests assume of test/support/windows/windows-machine.ts. If one of these fails, the cause is Wine and not Weft.
import { readFileSync } from "node:fs";
import { afterAll, beforeAll, expect, test } from "vitest";
import { type Host, Lab } from "../support/hosts.ts";
import { PROFILE, WindowsMachine, WORK } from "../support/windows/windows-machine.ts";

const lab = new Lab();
let linux: Host;
let windows: WindowsMachine;

beforeAll(async () => {
  const laptop = await lab.host("laptop");
  linux = await lab.host("linux");
  await lab.wire([laptop, "eth0", "192.0.2.1/24"], [linux, "eth0", "192.0.2.2/24"]);
  windows = await WindowsMachine.start(lab, laptop, { nameServers: ["192.0.2.2"] });
}, 180_000);
afterAll(() => lab.dispose());

test("Node sees Windows, with a profile and without /etc", async () => {
  const facts = `JSON.stringify({ platform: process.platform, cwd: process.cwd(), home: os.homedir(), servers: dns.getServers(),
    etc: ["/etc", "Z:/etc"].filter(fs.existsSync) })`;
  expect(JSON.parse(await windows.must(["node", "-p", facts]))).toEqual({
    platform: "win32",
    cwd: WORK,
    home: PROFILE,
    servers: ["192.0.2.2"],
    etc: [],
  });
});

test("npm runs a script, which shares files with the test", async () => {
  windows.write(`${PROFILE}\\app\\package.json`, JSON.stringify({ scripts: { copy: "node copy.cjs" } }));
  windows.write(`${PROFILE}\\app\\copy.cjs`, 'require("fs").writeFileSync("C:/work/copied", process.env.WORD); process.exitCode = 7');
  expect(await windows.execute(["npm", "run", "copy"], { cwd: `${PROFILE}\\app`, env: { WORD: "ü" } })).toMatchObject({ code: 7 });
  expect(readFileSync(windows.file("copied"), "utf8")).toBe("ü");
});

test("programs share pipes, are reached from Linux, and get Ctrl-C", async () => {
  const pipe = JSON.stringify("\\\\.\\pipe\\test");
  const program = `process.on("SIGINT", () => process.exit(3));
    net.createServer((client) => client.end("piped")).listen(${pipe});
    http.createServer((_, response) => response.end("served")).listen(8080, "0.0.0.0", () => console.log("listening"))`;
  const server = windows.background(["node", "-e", program]);
  await server.until(/listening/);
  expect(await windows.must(["node", "-e", `net.connect(${pipe}).pipe(process.stdout)`])).toBe("piped");
  expect(await linux.must(["curl", "-s", "http://192.0.2.1:8080"])).toBe("served");
  expect(await server.end("SIGINT")).toBe(3);
});

test("a killed program runs no handler", async () => {
  const program = windows.background([
    "node",
    "-e",
    'process.on("exit", () => console.log("exit")); console.log("up"); setInterval(Date, 999)',
  ]);
  await program.until(/up/);
  expect(await program.end()).toBe(137);
  expect(program.stdout).toBe("up\n");
});
