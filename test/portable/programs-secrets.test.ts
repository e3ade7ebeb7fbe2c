// Errors end up in logs, so they name an object that they refuse only by its type.
// @needs tcp
import https from "node:https";
import { expect, it } from "vitest";
import { startHost } from "../../src/portable/library.ts";
import { twoPrograms } from "../support/portable/local-ports.ts";
import { errorOf } from "../support/tcp/wire.ts";

const SECRET = "open sesame";

async function messageOf(call: () => unknown): Promise<string> {
  try {
    await call();
  } catch (error) {
    return (error as Error).message;
  }
  return "no error";
}

it("tells what to do with a server that was given to serve", async () => {
  const { app } = await twoPrograms();
  await expect(app.serve(443, https.createServer({ passphrase: SECRET }) as never)).rejects.toMatchObject({
    code: "INVALID_ARGUMENT",
    message: "invalid server of type Server: pass its port, as in serve(80, 3000), or use listen(80, server)",
  });
});

it.each([
  ["a server", "Server", https.createServer({ passphrase: SECRET })],
  ["an object", "Object", { key: SECRET }],
  ["an object without a prototype", "Object", Object.assign(Object.create(null), { key: SECRET })],
  ["a list", "Array", [SECRET]],
  ["a function", "Function", Object.assign(() => SECRET, { key: SECRET })],
])("names %s only by its type", async (_, type, given) => {
  const { api, app } = await twoPrograms();
  const value = given as never;
  const calls: (() => unknown)[] = [
    () => app.serve(443, value),
    () => app.serve(value, 3000),
    () => app.forward(value),
    () => app.forward("db:7", { port: value }),
    () => app.forward("db:7", { signal: value }),
    () => app.connect({ port: value }),
    () => app.connect({ port: 7, host: value }),
    () => app.connect({ port: 7, signal: value }),
    () => app.socket({ onread: value }),
    () => app.listen({ port: value }),
    () => api.createProgram({ network: value }),
    () => startHost({ name: value }),
    () => startHost({ stateDir: value }),
  ];
  const messages = await Promise.all(calls.map(messageOf));
  const lookedUp = app.connect({ port: 7, host: "db", lookup: (_host, _options, found) => found(null, [{ address: value, family: 4 }]) });
  messages.push((await errorOf(lookedUp)).message);
  for (const message of messages) {
    expect(message).toContain(` of type ${type}`);
    expect(message).not.toContain(SECRET);
  }
});
