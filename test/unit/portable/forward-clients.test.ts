// What Linux tells a program's forwarded port about its clients. test/e2e/forward-users.test.ts has clients of other users.
// @needs linux portable tcp ipv6
import { execFileSync } from "node:child_process";
import { expect, it } from "vitest";
import { answerOf, localClient, twoPrograms } from "../../support/portable/local-ports.ts";

/** db echoes, and notes what arrives. */
async function recorded() {
  const programs = await twoPrograms();
  const arrived: string[] = [];
  programs.db.listen({ port: 7, allowHalfOpen: true }, (socket) => {
    socket.on("error", () => {}).pipe(socket);
    socket.on("data", (chunk) => arrived.push(String(chunk)));
  });
  return { ...programs, arrived };
}

it("admits many clients of its own user at once, with each kind of socket", async () => {
  const port = await (await recorded()).app.forward("db:7");
  const addresses = ["127.0.0.1", "::1", "::ffff:127.0.0.1"].flatMap((address) => Array<string>(50).fill(address));
  const answers = await Promise.all(addresses.map((address) => answerOf(localClient(port, address))));
  expect(new Set(answers)).toEqual(new Set(["hello"]));
});

it("refuses a client that has gone before its user is known, unless all users are admitted", async () => {
  const { app, arrived } = await recorded();
  // This process is blocked meanwhile, so it only accepts the connection afterwards.
  const sendAndExit = (port: number, text: string): unknown =>
    execFileSync(process.execPath, ["-e", `net.connect(${port}, "127.0.0.1").write("${text}", () => process.exit())`]);
  const { promise: refusal, resolve: onError } = Promise.withResolvers<Error>();
  sendAndExit(await app.forward("db:7", { onError }), "unknown");
  expect(await refusal).toMatchObject({ code: "EACCES", message: expect.stringContaining("before its user could be checked") });
  sendAndExit(await app.forward("db:7", { allowOtherUsers: true }), "admitted");
  await expect.poll(() => arrived, { timeout: 20_000 }).toEqual(["admitted"]);
});
