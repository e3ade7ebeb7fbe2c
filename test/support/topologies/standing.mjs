// Asks hosts of a cluster which rows they have, by the identity that it is sent, and prints for each the answer or the refusal.
import { text } from "node:stream/consumers";
import { connectPeer } from "../../../src/api/hosts/client.ts";

const { places, identity } = JSON.parse(await text(process.stdin));
for (const place of places) {
  const peer = connectPeer(place, () => identity);
  const answer = await peer.standing().then(
    ({ serves }) => `serves: ${serves}`,
    ({ message }) => `refused: ${message}`,
  );
  console.log(answer);
  peer.close();
}
