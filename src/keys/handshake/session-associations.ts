// Turns a session's keys into the security associations for the datapath.
import type { AssociationDeclaration } from "../../datapath/declarations.ts";
import { KeyMaterial } from "../../datapath/key-material.ts";
import { type AssociationTerms, associationWith } from "../peer.ts";
import type { SessionKeys } from "./session.ts";

type Direction = AssociationDeclaration["direction"];

export const associationId = (peer: string, direction: Direction, { serial }: SessionKeys): string => `${peer}/${direction}/${serial}`;

/** Takes the key out of the session. So a second call throws, and no key starts with a new counter or an empty replay window. */
export function takeAssociation(keys: SessionKeys, direction: Direction, terms: AssociationTerms): AssociationDeclaration {
  const { spi, key: given } = keys[direction];
  const key = new KeyMaterial(given.copy());
  given.destroy();
  return associationWith({ id: associationId(terms.peer, direction, keys), direction, spi, algorithm: keys.algorithm, key }, terms);
}
