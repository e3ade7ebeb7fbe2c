// weft dial-stdio: what -H starts on the host. Joins its input and output to the daemon's socket, and reads nothing of what passes.
import { once } from "node:events";
import { connect } from "node:net";
import type { Command } from "commander";
import { unreachable } from "../api/unreachable.ts";
import { MARKER } from "../remote/marker.ts";
import { rerunWithSudo } from "../remote/sudo.ts";
import { DIAL_COMMAND } from "../remote/tunnel.ts";
import { addCommand } from "./command.ts";
import type { CliRun } from "./session.ts";

async function join(socketPath: string): Promise<void> {
  const socket = connect(socketPath);
  await once(socket, "connect").catch((error: Error) => {
    throw unreachable(socketPath, error.message);
  });
  process.stdout.write(MARKER);
  // gRPC on the laptop notices a broken connection itself.
  socket.on("error", () => {}).pipe(process.stdout, { end: false });
  // A daemon that is stuck wouldn't answer the end of the input by closing.
  process.stdin.pipe(socket).once("finish", () => socket.destroy());
  await new Promise((done) => socket.once("close", done));
  process.stdin.destroy();
}

export function register(program: Command, host: CliRun): void {
  addCommand(program, host, {
    usage: DIAL_COMMAND,
    summary: "Connect standard input and output to the daemon's socket; -H runs this on the host",
    examples: [`weft ${DIAL_COMMAND}`],
    isLocal: true,
    remote: "ignored",
    async run({ socketPath }) {
      const code = await rerunWithSudo(socketPath, [DIAL_COMMAND]);
      if (code === null) await join(socketPath);
      else host.exitCode = code;
    },
  });
}
