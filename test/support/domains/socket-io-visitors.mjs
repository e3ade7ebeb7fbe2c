// Sessions of socket.io's own client: `socket-io-visitors.mjs FOLDER NAME ADDRESS VISITOR...` opens one for each visitor, as a trusted
// proxy would. Each begins with long polling, asks who serves it, upgrades to a websocket, and asks again. Prints JSON with the answers, or
// the error. FOLDER has socket.io-client.
import { once } from "node:events";
import { Agent } from "node:https";
import { createRequire } from "node:module";

const [folder = "", name = "", address = "", ...visitors] = process.argv.slice(2);
const { io } = createRequire(`${folder}/`)("socket.io-client");
/** @type {import("node:net").LookupFunction} */
const lookup = (_, { all }, found) => (all ? found(null, [{ address, family: 4 }]) : found(null, address, 4));

/** @param {string} visitor */
async function session(visitor) {
  const options = { agent: new Agent({ lookup }), rejectUnauthorized: false, extraHeaders: { "X-Forwarded-For": visitor } };
  const socket = io(`https://${name}`, { ...options, forceNew: true, reconnection: false });
  const talk = async () => {
    const upgraded = once(socket.io.engine, "upgrade").catch(() => {});
    const first = await socket.emitWithAck("who");
    await upgraded;
    return `${first} ${await socket.emitWithAck("who")} ${socket.io.engine.transport.name}`;
  };
  const outcome = await new Promise((resolve) => {
    for (const event of ["connect_error", "disconnect"]) socket.on(event, (/** @type {unknown} */ why) => resolve(`failed: ${why}`));
    setTimeout(resolve, 10_000, "failed: timeout").unref();
    talk().then(resolve, (error) => resolve(`failed: ${error}`));
  });
  socket.close();
  return outcome;
}

console.log(JSON.stringify(await Promise.all(visitors.map(session))));
process.exit();
