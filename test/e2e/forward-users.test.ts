// A program's forwarded port, with clients that run as another user of the machine.
// @needs root portable tcp ipv6
import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { expect, it } from "vitest";
import { answerOf, echo, localClient, twoPrograms } from "../support/portable/local-ports.ts";

const NOBODY = 65_534;

/** Returns the line that comes back. Empty: the connection was reset. */
async function askAsNobody(port: number, address: string): Promise<string> {
  const script = `exec 3<>/dev/tcp/${address}/${port}; echo hello >&3; read -r line <&3; printf %s "$line"`;
  return (await promisify(execFile)("bash", ["-c", `trap "" PIPE; ${script}`], { uid: NOBODY, gid: NOBODY, cwd: "/" })).stdout;
}

it.each(["127.0.0.1", "::1", "::ffff:127.0.0.1"])("only admits another user at %s with allowOtherUsers", async (address) => {
  const { app, db } = await twoPrograms();
  const server = db.listen({ port: 7, allowHalfOpen: true }, echo);
  let connections = 0;
  server.on("connection", () => connections++);
  const errors: Error[] = [];
  const port = await app.forward("db:7", { onError: (error) => errors.push(error) });
  expect(await askAsNobody(port, address)).toBe("");
  expect(await answerOf(localClient(port, address))).toBe("hello");
  expect(connections).toBe(1);
  const message =
    "the client runs as uid 65534, and the port only admits uid 0: pass { allowOtherUsers: true } to admit every user of this machine";
  expect(errors).toMatchObject([{ code: "EACCES", message }]);
  expect(await askAsNobody(await app.forward("db:7", { allowOtherUsers: true }), address)).toBe("hello");
});
