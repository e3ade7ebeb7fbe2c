// Prints whether the test's ACME server has an account for a key: node has-account.mjs DIRECTORY ROOT_FILE KEY_FILE
import { createPublicKey, sign } from "node:crypto";
import { readFileSync } from "node:fs";
import { request } from "node:https";
import { text } from "node:stream/consumers";

const [directory = "", rootFile = "", keyFile = ""] = process.argv.slice(2);
const key = readFileSync(keyFile, "utf8");
const headers = { "User-Agent": "test", "Content-Type": "application/jose+json" };

/** @param {string} url @param {string} [body] @returns {Promise<import("node:http").IncomingMessage>} */
const ask = (url, body) =>
  new Promise((resolve, reject) => {
    const options = { method: body ? "POST" : "GET", ca: readFileSync(rootFile), agent: false, headers };
    request(url, options, resolve).on("error", reject).end(body);
  });
/** @param {object} value */
const encoded = (value) => Buffer.from(JSON.stringify(value)).toString("base64url");

const { newNonce, newAccount } = JSON.parse(await text(await ask(directory)));
const nonce = (await ask(newNonce)).resume().headers["replay-nonce"];
const header = encoded({ alg: "ES256", jwk: createPublicKey(key).export({ format: "jwk" }), nonce, url: newAccount });
const payload = encoded({ onlyReturnExisting: true });
const signature = sign("sha256", Buffer.from(`${header}.${payload}`), { key, dsaEncoding: "ieee-p1363" }).toString("base64url");
const answer = await ask(newAccount, JSON.stringify({ protected: header, payload, signature }));
const body = await text(answer);
if (answer.statusCode !== 200 && !body.includes("accountDoesNotExist")) throw new Error(body);
console.log(answer.statusCode === 200);
