// Runs the `ssh` in PATH for each connection of windows-ssh.c, and prints its port.
//
//   from Windows   a: an argument   k: the name of the key, which starts ssh   i: input   c: the end of the input
//   to Windows     o: stdout        e: stderr                                  x: the exit code
import { spawn } from "node:child_process";
import { createServer } from "node:net";

const HEAD_BYTES = 5;

function frame(kind, data) {
  const head = Buffer.alloc(HEAD_BYTES, kind);
  head.writeUInt32LE(data.length, 1);
  return Buffer.concat([head, data]);
}

function start(socket, argv, key) {
  const ssh = spawn("ssh", argv, { env: { ...process.env, TEST_KEY: key } });
  for (const [kind, stream] of Object.entries({ o: ssh.stdout, e: ssh.stderr })) {
    stream.on("data", (data) => socket.write(frame(kind, data)) || stream.pause());
    socket.on("drain", () => stream.resume());
  }
  ssh.stdin.on("error", () => socket.resume()).on("drain", () => socket.resume());
  ssh.on("close", (code) => socket.end(frame("x", Buffer.of(code ?? 255))));
  socket.on("close", () => ssh.kill());
  return ssh;
}

const server = createServer({ noDelay: true }, (socket) => {
  const argv = [];
  let unread = Buffer.alloc(0);
  let ssh;
  socket.on("error", () => {});
  socket.on("data", (chunk) => {
    unread = Buffer.concat([unread, chunk]);
    while (unread.length >= HEAD_BYTES && unread.length >= HEAD_BYTES + unread.readUInt32LE(1)) {
      const [kind, data] = [String.fromCharCode(unread[0]), unread.subarray(HEAD_BYTES, HEAD_BYTES + unread.readUInt32LE(1))];
      unread = unread.subarray(HEAD_BYTES + data.length);
      if (kind === "a") argv.push(String(data));
      else if (kind === "k") ssh = start(socket, argv, String(data));
      else if (kind === "c") ssh.stdin.end();
      else if (!ssh.stdin.write(data)) socket.pause();
    }
  });
}).listen(0, "127.0.0.1", () => console.log(`port ${server.address().port}`));
