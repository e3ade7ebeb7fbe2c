// Command lines as users of Docker type them: its commands for containers without `sandbox`, its other spellings, and options with a "=".
import { Command } from "commander";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { withPlainOptions } from "../../../src/cli/arguments.ts";
import { parsePortSpec } from "../../../src/net/port-spec.ts";
import { cli } from "../../support/cli.ts";
import { type ServedApi, serveApi } from "../../support/fakes/api.ts";

let api: ServedApi;
beforeEach(async () => {
  api = await serveApi();
});
afterEach(() => api.close());

const weft = (line: string) => cli(line.split(" "), { socketPath: api.socketPath });

describe("what users know from Docker's swarm", () => {
  it.each([
    ["service create --publish published=8080,target=80 --replicas 3 nginx", /unknown option '--replicas': services don't start programs/],
    ["service create --name web -e A=1 nginx", /unknown option '-e': .*`weft run -d --service NAME -- PROGRAM`/],
    ["service create --name web nginx", /named twice.*A service has no image: add members with `weft run -d --service web -- PROGRAM`/],
    [
      "service create --name web nginx nginx-debug",
      /too many arguments.*A service has no image: leave it out, and add each member with `weft run/,
    ],
    ["service update --image nginx:2 web", /unknown option '--image': replace members one by one: .*`weft stop MEMBER`/],
    ["service update --replicas 3 web", /unknown option '--replicas': services don't start programs/],
    ["service inspect --pretty web", /`weft service ps NAME` print tables/],
    ["service update --endpoint-mode dnsrr web", /the mode of a service can't be changed/],
    ["service create --health-cmd true web", /use --health tcp:PORT/],
    ["service scale web=3", /unknown command 'scale': .*`weft run -d --service NAME -- PROGRAM`.*`weft stop MEMBER`/],
    ["service logs web", /`weft service ps NAME` lists the members, and `weft logs MEMBER`/],
    ["observe maybe", /unknown command 'maybe': choose `weft observe on` or `weft observe off`/],
    ["node ps self", /unknown command 'ps': `weft service ps NAME`/],
    ["swarm update --autolock", /`weft node update` changes hosts/],
    ["swarm unlock-key", /managers aren't locked/],
    ["swarm init --cert-expiry 24h", /certificates of hosts don't expire/],
    ["swarm join-token --rotate worker", /`weft cluster token rm ID` revokes a token/],
    ["swarm init --force-new-cluster", /`weft cluster recover`/],
    ["--format json swarm init --availability drain", /`weft node update --availability drain self`/],
    ["stack deploy -c shop.yaml shop", /unknown command 'stack': create each service with `weft service create`/],
    ["container ls", /unknown command 'container': .*`weft sandbox`/],
    ["container run alpine", /unknown command 'container': .*`weft run`/],
    ["sandbox run -- true", /unknown command 'run': use `weft run`/],
    ["sandbox logs web", /unknown command 'logs': use `weft logs`/],
    ["sandbox port web", /unknown command 'port': use `weft port`/],
    ["sandbox restart web", /`weft exec SANDBOX -- PROGRAM`/],
    ["sandbox kill web", /`weft stop -s SIGKILL SANDBOX`/],
    ["start web", /`weft exec SANDBOX -- PROGRAM`/],
    ["kill web", /`weft stop -s SIGKILL SANDBOX`/],
    ["secret ls", /unknown command 'secret': programs in sandboxes see the files of this host/],
    ["pull nginx", /unknown command 'pull': Weft has no images: `weft run -- PROGRAM`/],
    ["run --rm -v /srv:/srv -- true", /unknown option '-v': programs see the files of this host/],
    ["run -w /srv -- true", /unknown option '-w': .*`env -C FOLDER`/],
    ["run --restart always -- true", /unknown option '--restart': .*systemd/],
    ["create --privileged box", /unknown option '--privileged': Weft only isolates the network/],
    ["create -u 1000 box", /unknown option '-u': a sandbox has no user: `weft run` and `weft exec` have --user/],
    ["run -m 100m -- true", /unknown option '-m': .*MemoryMax/],
  ])("%s: the error says what to type instead", async (line, message) => {
    const { code, stderr } = await weft(line);
    expect(code).toBe(line.startsWith("run") ? 125 : 2);
    expect(stderr).toMatch(message);
    const guess = "Did you mean";
    expect((await weft("netwrok")).stderr).toContain(guess);
    expect(stderr).not.toContain(guess);
    expect(api.controller.requests).toEqual([]);
    // The commands that it names exist.
    for (const [, words] of stderr.matchAll(/`weft ([a-z]+(?: [a-z]+)*)/g)) {
      const { stdout } = await weft(`${words} --help`);
      expect(stdout).toMatch(new RegExp(`^Usage: weft (sandbox )?${words}[ |]`));
    }
  });

  it("works where it has a meaning here, or nothing to wait for", async () => {
    await weft("network create lab");
    expect(await weft("service create --detach --network lab --name web --publish published=8080,target=80")).toMatchObject({
      code: 0,
      stderr: "",
    });
    expect(await weft("service update -d --label-add a=1 web")).toMatchObject({ code: 0, stdout: "web\n" });
  });

  it("leaves similar words to commander where Docker has none", async () => {
    expect((await weft("service create --netwrok shop web")).stderr).toMatch(/unknown option '--netwrok'\n\(Did you mean --network\?\)/);
    expect((await weft("network scale")).stderr).toMatch(/unknown command 'scale'\n/);
  });
});

describe("commands", () => {
  it("for sandboxes work without the word", async () => {
    expect(await weft("network create lab")).toMatchObject({ code: 0 });
    expect(await weft("create --name web --network lab")).toMatchObject({ code: 0, stderr: "" });
    expect((await weft("ps --format {{.Names}}")).stdout).toBe("web\n");
    expect((await weft("--format {{.Names}} ls")).stdout).toBe("web\n");
    expect((await weft("rename web shop")).code).toBe(0);
    expect((await weft("disconnect lab shop")).code).toBe(0);
    expect((await weft("rm shop")).stdout).toBe("shop\n");
    expect((await weft("ps -q")).stdout).toBe("");
  });

  it("ps lists the newest, stop and rm take Docker's other options", async () => {
    for (const [day, name] of ["b", "c", "a"].entries()) {
      api.clock.now = `2026-01-0${day + 1}T00:00:00.000Z`;
      await weft(`create ${name}`);
    }
    expect((await weft("ps -l --format {{.Names}}")).stdout).toBe("a\n");
    expect((await weft("ps -n 2 --format {{.Names}}")).stdout).toBe("a\nc\n");
    expect(await weft("stop --time 3 a")).toMatchObject({ code: 0, stdout: "a\n" });
    expect(api.controller.requests.at(-1)).toMatchObject({ timeoutS: 3 });
    expect(await weft("rm -fv a b")).toMatchObject({ code: 0, stdout: "a\nb\n" });
  });

  it("inspect tells objects of one name apart by --type", async () => {
    await weft("network create web");
    await weft("create web");
    expect(await weft("inspect -f {{.Driver}} --type network web")).toMatchObject({ code: 0, stdout: "bridge\n" });
    expect((await weft("inspect --type=container -f {{.State.Status}} web")).code).toBe(0);
    expect(await weft("inspect --type service web")).toMatchObject({ code: 1, stderr: expect.stringContaining("web not found") });
    expect(await weft("inspect --type image web")).toMatchObject({ code: 2, stderr: expect.stringContaining('unknown type "image"') });
  });

  it("inspect finds sandboxes and networks", async () => {
    await weft("network create lab");
    await weft("sandbox create web");
    expect((await weft("inspect -f {{.Name}} web lab")).stdout).toBe("web\nlab\n");
    expect(await weft("inspect nope")).toMatchObject({ code: 1, stdout: "[]\n", stderr: expect.stringContaining("no such object: nope") });
  });
});

describe("spellings", () => {
  it("--name of sandbox create is its argument", async () => {
    expect(await weft("sandbox create --name a")).toMatchObject({ code: 0 });
    expect(api.controller.requests.at(-1)).toMatchObject({ name: "a" });
    expect(await weft("sandbox create --name a b")).toMatchObject({ code: 2, stderr: expect.stringContaining("named twice, b and a") });
  });

  it("formats that are no template are refused", async () => {
    await weft("sandbox create a");
    for (const line of ["ps --format yaml", "inspect -f wide a", "status --format xml"]) {
      expect(await weft(line)).toMatchObject({ code: 2, stdout: "", stderr: expect.stringContaining("use table, json or a template") });
    }
  });

  it.each([
    ["published=8123,target=80,protocol=udp", "8123:80/udp"],
    ["target=80", "80"],
    ["mode=host,target=80-82,published=8000-8002", "8000-8002:80-82"],
  ])("-p %s is %s", (long, short) => {
    expect(parsePortSpec(long)).toEqual({ ...parsePortSpec(short), ...(long.includes("mode=host") && { hostMode: true }) });
  });

  it.each([
    ["published=80", "set the sandbox's port with target=80"],
    ["target=80,host=1.2.3.4", "invalid field host=1.2.3.4"],
    ["target=80,mode=fast", "invalid publish mode fast"],
    ["target=eighty", "invalid containerPort: eighty"],
  ])("-p %s is refused", (text, reason) => {
    expect(() => parsePortSpec(text)).toThrow(reason);
  });
});

describe("options with a value behind =", () => {
  const program = new Command("weft").option("-q, --quiet").option("--socket <path>");
  program
    .command("run")
    .option("--rm")
    .option("-d, --detach")
    .option("-i, --interactive")
    .option("-e, --env <text>")
    .option("-p, --publish <port>")
    .option("--network <name>")
    .argument("<program...>");
  program
    .command("create")
    .alias("new")
    .option("--ipv6")
    .option("--no-ipv6")
    .option("-i, --internal")
    .option("-l, --label <text>")
    .argument("<name>");

  it.each([
    ["create --ipv6=true n", "create --ipv6 n"],
    ["create n --ipv6=0", "create n --no-ipv6"],
    ["new --internal=false n", "new n"],
    ["--quiet=t create --internal=F n", "--quiet create n"],
    ["create -l --internal=1 n", "create -l --internal=1 n"],
    ["create --unknown=1 --label=x n", "create --unknown=1 --label=x n"],
    ["run --network web --rm=1 sh --rm=1 --rm=no", "run --network web --rm sh --rm=1 --rm=no"],
    ["run --rm=0 -- --rm=no", "run -- --rm=no"],
    ["run -d=false -i=1 sh -d=0", "run --interactive sh -d=0"],
    ["run -id=false sh", "run -i sh"],
    ["run -e=A=1 -dp=80:80 -p= sh", "run -e A=1 -d -p 80:80 -p  sh"],
    ["run -ep=1 -eA=1 -x=1 sh", "run -ep=1 -eA=1 -x=1 sh"],
  ])("%s means %s", (given, meant) => {
    expect(withPlainOptions(given.split(" "), program).join(" ")).toBe(meant);
  });

  it("refuses a switch with another value than true and false", () => {
    expect(() => withPlainOptions(["create", "--ipv6=maybe", "n"], program)).toThrow(
      'invalid argument "maybe" for "--ipv6": give true or false',
    );
  });
});
