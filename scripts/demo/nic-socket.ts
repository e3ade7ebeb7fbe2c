// Connects a demo's machine to its NIC. On Windows, the NIC's path is a file with a pipe's name and a key for TLS, as
// src/system/channels/keyed-pipes.ts writes it.
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { connect, type Socket } from "node:net";
import { connect as connectTls } from "node:tls";

export async function connectNic(path: string): Promise<Socket> {
  if (process.platform !== "win32") {
    const socket = connect(path);
    await once(socket, "connect");
    return socket;
  }
  const [, pipe, key = ""] = readFileSync(path, "latin1").split(" ");
  const pskCallback = () => ({ identity: "weft", psk: Buffer.from(key, "hex") });
  const socket = connectTls({ path: `\\\\.\\pipe\\${pipe}`, ciphers: "TLS_AES_128_GCM_SHA256", pskCallback, ca: [] });
  await once(socket, "secureConnect");
  return socket;
}
