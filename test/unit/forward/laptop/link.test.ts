import { once } from "node:events";
import { PassThrough } from "node:stream";
import { expect, onTestFinished, test } from "vitest";
import { untilAborted } from "../../../../src/base/waiting.ts";
import { Link } from "../../../../src/forward/laptop/link.ts";
import { type Login, openSession } from "../../../../src/forward/laptop/login.ts";
import type { FromLaptop, ToLaptop } from "../../../../src/forward/protocol.ts";
import { Wire } from "../../../../src/forward/wire.ts";
import { SshError } from "../../../../src/remote/errors.ts";
import type { RemoteWeft } from "../../../../src/remote/ssh.ts";

const HELLO = { user: "anna", sandbox: "anna-0001", network: "shop", zone: "shop", names: [], servedByOther: null, takesAddresses: true };
const GONE = "api isn't running";

test.each(["waits", "fails"])("a client gets a session without the service if the login with it %s", async (way) => {
  const [asked, said]: [boolean[], string[]] = [[], []];
  const login: Login = async ({ isFirst, isWhole, signal, onWaiting }) => {
    asked.push(isWhole);
    if (isWhole && !isFirst) {
      if (way === "waits") {
        onWaiting(GONE);
        await untilAborted(signal);
      }
      throw new SshError("failed", GONE);
    }
    const [stdin, stdout] = [new PassThrough(), new PassThrough()];
    new Wire<FromLaptop, ToLaptop>(stdin, stdout, 4096).send({ type: "hello", ...HELLO, canWait: true, service: isWhole ? "api" : null });
    return { child: { stdin, stdout }, ended: Promise.resolve(0), release() {} } as unknown as RemoteWeft;
  };
  const stopped = new AbortController();
  const link = new Link({ host: "db-1", sshLogin: "db-1", login, say: (text) => void said.push(text), signal: stopped.signal });
  await link.open();
  const kept = link.keep();
  onTestFinished(async () => {
    stopped.abort();
    await kept;
  });
  (await link.session())!.close();
  while (said.length === 0) await once(link, "change");

  expect((await link.session())?.isClosed).toBe(false);
  expect(asked).toEqual([true, true, false]);
  expect(said.slice(-2)).toEqual(["connected to db-1 again", `api isn't redirected: ${GONE}`]);
});

test("refuses a host that is too old, and ends its session", async () => {
  const [stdin, stdout] = [new PassThrough(), new PassThrough()];
  new Wire<FromLaptop, ToLaptop>(stdin, stdout, 4096).send({ type: "hello", ...HELLO, service: null } as unknown as ToLaptop);
  const login: Login = async () => ({ child: { stdin, stdout }, ended: Promise.resolve(0), release() {} }) as unknown as RemoteWeft;
  const attempt = { isFirst: true, isWhole: true, signal: new AbortController().signal, onWaiting() {} };
  await expect(openSession("db-1", login, attempt, () => {})).rejects.toThrow("Weft on db-1 is too old for this program");
  expect(stdin.writableEnded || stdin.destroyed).toBe(true);
});
