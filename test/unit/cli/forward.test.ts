// What `weft forward` and `weft grant` refuse before they log in or call the daemon.
import { createServer } from "node:net";
import { expect, it } from "vitest";
import { cli } from "../../support/cli.ts";
import { listening } from "../../support/remote/forward-rig.ts";

it.each([
  ["forward db:5432", 'invalid network "db:5432": its name comes before the ports'],
  ["forward shop 5432", 'invalid port "5432": write NAME:PORT or LOCAL:NAME:PORT'],
  ["forward shop 8080:80", 'invalid port "8080:80": write NAME:PORT or LOCAL:NAME:PORT'],
  ["forward shop 0.0.0.0:80:web:80", "write NAME:PORT or LOCAL:NAME:PORT"],
  ["forward shop db:65536", "a port is a number from 1 to 65535"],
  ["forward shop dns:53/udp", "only TCP can be forwarded"],
  ["forward shop web:80 admin:80", "choose another, as in 8080:admin:80"],
  ["forward shop db:5432 reports:5432", "port 5432 is named twice: choose another, as in 15432:reports:5432"],
  ["forward shop --serve web:", 'invalid --serve "web:": write SERVICE, SERVICE:PORT or SERVICE:PORT:LOCAL'],
  ["forward shop --serve web --serve web", "--serve names web twice"],
  ["forward shop web:5000 --serve web:5000", "port 5000 can't be used both by Weft and by the program"],
  ["forward shop --serve web:80 --serve api:81", "one command serves one service, not web and api"],
  ["forward shop --serve web:80:1 --serve web:80:2", "--serve names web:80 twice"],
  ["forward shop --hosts", "--hosts prints a line for each forwarded name"],
  ["grant Anna --network shop", 'invalid name "Anna": use up to 32 lowercase letters, digits and dashes, as in anna'],
  ["grant anna --key a.pub", "a grant needs a network"],
  ["grant anna --network shop", "a grant needs anna's public key"],
  ["grant anna --network shop --serve web:80 --key a.pub", "--network and --serve take names, without ports"],
  ["grant anna --network shop --key /nosuch.pub", "cannot read /nosuch.pub: ENOENT"],
  ["grant anna --network shop --to= --key a.pub", 'invalid --to "": write NAME:PORT'],
  ["grant anna --network shop --to 5432", 'invalid --to "5432": write NAME:PORT'],
  ["grant anna --network shop --to db:", 'invalid --to "db:": write NAME:PORT'],
  ["grant anna --network shop --to 15432:db:5432", "write NAME:PORT"],
  ["grant anna --network shop --to app=db", "write NAME:PORT"],
  ["grant anna --network shop --to *.shop", "write NAME:PORT"],
  ['grant anna --network shop --to db";sh', "write NAME:PORT"],
  ["grant anna --network shop --to db:0", "use a port from 1 to 65535"],
  ["grant anna --network shop --to db:65536", "use a port from 1 to 65535"],
  ["grant anna --network shop --to db:90-80", "or a range such as 8000-8010"],
  ["grant anna --network shop --to dns:53/udp", "only TCP can be forwarded"],
  ["grant anna --network shop --to 10.0.0.2:5432", "a grant only reaches names"],
  ["grant anna --network shop --to 10.0.0.0/24", "a grant only reaches names"],
  ["grant anna --network shop --to [fd00::2]:5432", "a grant only reaches names"],
  ["grant --end anna --to db:5432", "--end ends all of a user's sessions"],
  ...(process.platform === "linux" ? [["ssh-session anna shop --to db:5432", "is started by other commands"]] : []),
  ["grant --end anna --network shop", "--end ends all of a user's sessions"],
])("weft %s is refused", async (line, message) => {
  expect(await cli(line.split(" "))).toMatchObject({ code: 2, stdout: "", stderr: expect.stringContaining(message) });
});

it("--hosts prints a line for each name that keeps its port", async () => {
  const { stdout, stderr } = await cli(["forward", "shop", "db:5432", "db.shop:5433", "15432:reports:5432", "10.0.0.9:80", "--hosts"]);
  expect(stdout).toBe("127.0.0.1 db.shop db\n");
  expect(stderr).toContain("warning: reports gets no hosts entry, because it isn't forwarded to local port 5432");
});

it("a port in use is reported before the login", async () => {
  const port = await listening(createServer());
  const { code, stderr } = await cli(["forward", "-H", "db-1", "shop", `${port}:db:5432`], { env: { PATH: "" } });
  expect(stderr).toMatch(new RegExp(`^weft: port ${port} is in use on this computer: choose another, as in \\d+:db:5432\n$`));
  expect(code).toBe(1);
});
