// The library and `weft daemon --portable` with Windows' Node under Wine, in a closed world. The daemon's tests continue where the last
// one ended. test/unit/system/keyed-pipes.test.ts has the guards of the channels, because Wine proves nothing about access control.
// @reads README.md docs/api.md docs/portable.md docs/programs.md test/fixtures/released-programs.md
import { existsSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { type Background, Lab, type Outcome } from "../support/hosts.ts";
import { codeOf } from "../support/manual/pages.ts";
import { type ClosedWorld, closedWorld, fetchFrom, HOST, SERVER } from "../support/portable/closed-world.ts";
import { unpackWeft, WEFT } from "../support/windows/unpacked-weft.ts";
import { PROFILE, WindowsMachine } from "../support/windows/windows-machine.ts";

const LOCAL = `${PROFILE}\\AppData\\Local`;
const START_MS = 120_000;
const HOST_WITH_PROGRAM = `
  import { startHost } from "weft";
  const host = await startHost();
  await host.network.create({ name: "lab", enableIpv6: true });`;

const lab = new Lab();
let world: ClosedWorld;
let windows: WindowsMachine;
let programs = 0;

/** Returns the command that runs the text as a module. */
function saved(text: string): string[] {
  const name = `program-${++programs}.mjs`;
  windows.write(name, text);
  return ["node", name];
}

const weft = (...words: string[]): Promise<Outcome> => windows.execute([...WEFT, ...words]);
const mustWeft = (...words: string[]): Promise<string> => windows.must([...WEFT, ...words]);
const temporaryFolders = (): string[] => readdirSync(windows.file(`${LOCAL}\\Temp`)).filter((name) => name.startsWith("weft"));

beforeAll(async () => {
  world = await closedWorld(lab);
  windows = await WindowsMachine.start(lab, world.host, { nameServers: [SERVER[4]] });
  await unpackWeft(windows);
}, 600_000);
afterAll(() => lab.dispose());

describe("the library", () => {
  test.each([
    ["README.md", "Embed it", ""],
    ["docs/portable.md", "Embed it in a program", "[ 'db' ]\n"],
    ["test/fixtures/released-programs.md", "Frames", "[ 'a', 'b' ]\n"],
    ["docs/api.md", codeOf("docs/api.md")[0]!.section, "hello\n"],
    ["docs/programs.md", "Serve HTTP", "hello\n"],
    ["docs/programs.md", "Ports at localhost", "fetch failed\nhello\n"],
    ["test/fixtures/released-programs.md", "Partition", "AbortError\nup\n"],
  ])("runs the example of %s under %j, which leaves nothing", async (page, heading, stdout) => {
    const { text } = codeOf(page).find(({ section, language }) => section === heading && language === "js")!;
    expect(await windows.execute(saved(text))).toEqual({ code: 0, stdout, stderr: "" });
    expect(temporaryFolders()).toEqual([]);
  });

  test("resolves outside names with Windows' servers, and connects in both families", async () => {
    const program = `${HOST_WITH_PROGRAM}
      const app = await host.createProgram({ network: "lab" });
      for (const family of [4, 6]) console.log(String(await app.connect({ host: "www.example", port: 80, family }).toArray()));
      await host.close();`;
    expect(await windows.must(saved(program))).toBe(`${HOST[4]}\n${HOST[6]}\n`);
  });

  test("publishes a port, but not that of a local server", async () => {
    const program = windows.background(
      saved(`${HOST_WITH_PROGRAM}
        import { once } from "node:events";
        import net from "node:net";
        const publishing = (port) => ({ network: "lab", publish: [{ hostPortFirst: port, hostPortLast: port, portFirst: 80, portLast: 80 }] });
        (await host.createProgram(publishing(8080))).listen(80, (socket) => socket.end("published"));
        await once(net.createServer().listen(5432, "127.0.0.1"), "listening");
        await host.createProgram(publishing(5432)).then(() => console.log("outcome: taken"), (error) => console.log("outcome:", error.message));`),
    );
    const [outcome] = await program.until(/outcome: .*\n/, START_MS);
    expect(outcome).toMatch(/5432.* in use/);
    for (const address of [HOST[4], HOST[6]]) expect(await fetchFrom(world.outside, address, 8080)).toBe("published");
    await program.end();
  });

  test("removes the folder of a host that was killed, and keeps that of a running one", async () => {
    const [killed] = temporaryFolders();
    expect(killed).toBeDefined();
    const running = windows.background(saved(`${HOST_WITH_PROGRAM} console.log("socket:", host.socket);`));
    const [, socket] = await running.until(/socket: (.*)\n/, START_MS);
    await windows.must(saved(`${HOST_WITH_PROGRAM} await host.close();`));
    expect(temporaryFolders()).toHaveLength(1);
    expect(temporaryFolders()).not.toContain(killed);
    expect(await mustWeft("--socket", socket!, "network", "ls")).toContain("lab");
    await running.end();
  });

  test("keeps its keys in the profile, also if TEMP is elsewhere", async () => {
    const program = `${HOST_WITH_PROGRAM}
      console.log(host.socket);
      await host.close();
      await startHost({ stateDir: "state" }).catch((error) => console.log(error.code, error.message));`;
    const [socket, refusal] = (await windows.must(saved(program), { env: { TEMP: "C:\\work", TMP: "C:\\work" } })).split("\n");
    expect(socket).toContain(PROFILE);
    expect(refusal).toMatch(/^INVALID_ARGUMENT C:\\work\\state is outside your profile.*stateDir/);
    expect(existsSync(windows.file("state"))).toBe(false);
  });
});

describe("the daemon", () => {
  let daemon: Background;

  async function start(): Promise<void> {
    daemon = windows.background([...WEFT, "daemon", "--portable"]);
    await daemon.until(/ready/, START_MS);
  }

  test("is found by the command line, which reports no problem", async () => {
    await start();
    await mustWeft("network", "create", "lab");
    await mustWeft("service", "create", "--network", "lab", "-p", "8081:80", "web");
    expect(JSON.parse(await mustWeft("status", "--format", "json")).Warnings).toEqual([]);
    expect(await mustWeft("doctor")).not.toMatch(/systemctl|sudo|\/etc\//);
    expect(daemon.stderr).not.toMatch(/"level":"(warn|error)"/);
  });

  test("serves the map", async () => {
    const map = windows.background([...WEFT, "map", "--port", "0"]);
    const [, origin, secret] = await map.until(/(http:\S+)#(\S+)\n/, START_MS);
    expect(await world.host.must(["curl", "-sf", origin!])).toContain("<script");
    await lab.background(world.host, ["curl", "-sN", "-H", `Authorization: Bearer ${secret}`, `${origin}connections`]).until(/"reading"/);
    expect(await map.end("SIGINT")).toBe(0);
  });

  test("refuses QEMU's guests with the reason, and creates nothing", async () => {
    expect(await weft("vm", "create", "--network", "lab", "db")).toMatchObject({ code: 1, stderr: expect.stringContaining("in WSL") });
    expect(await mustWeft("ps", "-q")).toBe("");
  });

  test.each([
    ["run --network lab -- cmd", "name a Linux host with -H"],
    ["sandbox create --network lab box", "connect a Node program with startHost()"],
    ["daemon", "only `weft daemon --portable` runs"],
    ["daemon --settings", "only `weft daemon --portable` runs"],
    ["daemon --install", "the Task Scheduler"],
    ["--socket C:\\users\\gone.sock ps", 'start it with `weft daemon --portable --socket "C:'],
    ["version", "Windows 10."],
  ])("answers `weft %s` in a way that suits Windows", async (line, says) => {
    const { stdout, stderr } = await weft(...line.split(" "));
    expect(stdout + stderr).toContain(says);
  });

  test.each([
    [[], "another weft daemon uses state directory"],
    [["--state-dir", `${LOCAL}\\second`], "another daemon serves on"],
    [["--state-dir", "C:\\work\\state"], "outside your profile"],
    [["--state-dir", `${LOCAL}\\second`, "--socket", "C:\\work\\weft.sock"], "outside your profile"],
    [["--state-dir", `${LOCAL}\\second`, "--socket", "\\\\.\\pipe\\weft"], "is a named pipe"],
  ])("refuses a second daemon with %j", async (flags, reason) => {
    const { code, stderr } = await weft("daemon", "--portable", ...flags);
    expect(stderr).toContain(reason);
    expect(code).not.toBe(0);
  });

  test("comes back after a kill with its networks, and a client finds it again", async () => {
    const client = windows.background(
      saved(`import { connect } from "weft";
        import { existsSync } from "node:fs";
        import { setTimeout as wait } from "node:timers/promises";
        const weft = await connect();
        const names = async () => (await weft.network.list()).networks.map(({ name }) => name).join();
        console.log("before:", await names());
        while (!existsSync("restarted")) await wait(50);
        console.log("after:", await names());
        weft.close();`),
    );
    await client.until(/before: .*lab/, START_MS);
    await daemon.end();
    expect((await weft("ps")).stderr).toContain("start it with `weft daemon --portable`");
    await start();
    windows.write("restarted", "");
    await client.until(/after: .*lab/);
    expect(await client.ended).toBe(0);
  });

  test("stops at Ctrl-C, and removes its channels", async () => {
    expect(await daemon.end("SIGINT")).toBe(0);
    const left = readdirSync(join(windows.file(LOCAL), "weft-portable"));
    expect(left.filter((name) => name === "weft.sock" || name.startsWith("lock-"))).toEqual([]);
    expect((await weft("ps")).stderr).toContain("start it with `weft daemon --portable`");
  });
});
