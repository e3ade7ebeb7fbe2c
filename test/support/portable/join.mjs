// Joins a cluster, and connects to web:80 on its network lab. Then it rekeys, and connects again. Prints the results as JSON.
//
//   RUNTIME join.mjs LIBRARY TOKEN MANAGER
import { once } from "node:events";
import { createRequire } from "node:module";

const [library = "", token = "", manager = ""] = process.argv.slice(2);
/** @type {typeof import("../../../src/portable/library.ts")} */
const { startHost } = createRequire(import.meta.url)(library);

const host = await startHost();
await host.cluster.join({ token, managers: [manager] });
const app = await host.createProgram({ network: "lab" });
const greeting = async () => String(await once(app.connect(80, "web"), "data"));

const before = await greeting();
const { pairs: rekeyed } = await host.key.rotate();
const after = await greeting();
const handshakes = (await host.key.list()).peers.map(({ handshake }) => handshake);
console.log(JSON.stringify({ greetings: [before, after], rekeyed, handshakes }));
await host.close();
process.exit();
