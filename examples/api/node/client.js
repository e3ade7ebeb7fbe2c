// Lists networks, connects a new sandbox to a new network, prints its address, and removes both.
//
// In this folder:
//
//   npm install
//   node client.js [SOCKET]
import { fileURLToPath } from "node:url";
import { credentials, loadPackageDefinition } from "@grpc/grpc-js";
import { loadSync } from "@grpc/proto-loader";

const [socket = "/run/weft/weft.sock"] = process.argv.slice(2);
const proto = fileURLToPath(new URL("../../../proto", import.meta.url));
const definition = loadSync(["weft/v1/network.proto", "weft/v1/sandbox.proto"], { includeDirs: [proto], longs: String, defaults: true });
const { NetworkService, SandboxService } = loadPackageDefinition(definition).weft.v1;
const networks = new NetworkService(`unix:${socket}`, credentials.createInsecure());
const sandboxes = new SandboxService(`unix:${socket}`, credentials.createInsecure());

function call(client, method, request) {
  const deadline = Date.now() + 30_000;
  return new Promise((resolve, reject) => {
    client[method](request, { deadline }, (error, response) => (error ? reject(error) : resolve(response)));
  });
}

try {
  const list = await call(networks, "List", {});
  for (const { name } of list.networks) console.log(`network: ${name}`);

  const { network } = await call(networks, "Create", { name: "example" });
  try {
    // Every daemon connects virtual machines. Without `machine`, a Linux daemon creates a network namespace for programs.
    const { sandbox } = await call(sandboxes, "Create", { name: "example", machine: {}, attachments: [{ network: network.id }] });
    console.log(`address: ${sandbox.endpoints[0].endpoint.ipv4}`);
    await call(sandboxes, "Remove", { sandbox: sandbox.id });
  } finally {
    await call(networks, "Remove", { network: network.id });
  }
} catch (error) {
  const [code = "none"] = error.metadata?.get("weft-error-code") ?? [];
  console.error(`error: ${error.details ?? error.message} (weft-error-code: ${code})`);
  process.exitCode = 1;
} finally {
  networks.close();
  sandboxes.close();
}
