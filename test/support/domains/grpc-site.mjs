// gRPC behind the front door: a stream that returns each message. `grpc-site.mjs serve PORT` is the member. `grpc-site.mjs call PLACE NAME
// ROOT` sends each message only after the answer to the one before, which a proxy that buffers would never pass, and prints the answers.
import { readFileSync } from "node:fs";
import { Client, credentials, Server, ServerCredentials } from "@grpc/grpc-js";

const [role, place = "", name = "", root = ""] = process.argv.slice(2);
/** @param {Buffer} bytes */
const same = (bytes) => bytes;
const path = "/test.Echo/Talk";

if (role === "serve") {
  const server = new Server();
  const codecs = { requestSerialize: same, requestDeserialize: same, responseSerialize: same, responseDeserialize: same };
  /** @param {import("@grpc/grpc-js").ServerDuplexStream<Buffer, Buffer>} call */
  const Talk = (call) => void call.pipe(call);
  server.addService({ Talk: { path, requestStream: true, responseStream: true, ...codecs } }, { Talk });
  server.bindAsync(`[::]:${place}`, ServerCredentials.createInsecure(), () => {});
} else {
  const options = { "grpc.ssl_target_name_override": name, "grpc.default_authority": name, "grpc.enable_http_proxy": 0 };
  const client = new Client(place, credentials.createSsl(readFileSync(root)), options);
  const call = client.makeBidiStreamRequest(path, same, same);
  const words = ["one", "two", "three"];
  call.write(Buffer.from(words.shift() ?? ""));
  for await (const answer of call) {
    console.log(String(answer));
    const next = words.shift();
    if (next === undefined) call.end();
    else call.write(Buffer.from(next));
  }
  client.close();
}
