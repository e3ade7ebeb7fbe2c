// A program's forwarded port is only for localhost. Linux has more addresses on loopback, at which a test can check that.
// @needs linux portable tcp
import { expect, it } from "vitest";
import { answerOf, echo, endOf, localClient, twoPrograms } from "../../support/portable/local-ports.ts";

it("isn't open at the machine's other addresses", async () => {
  const { app, db } = await twoPrograms();
  db.listen({ port: 7, allowHalfOpen: true }, echo);
  const port = await app.forward("db:7");
  expect(await answerOf(localClient(port))).toBe("hello");
  expect(await endOf(localClient(port, "127.0.0.2"))).toBe("ECONNREFUSED");
});
