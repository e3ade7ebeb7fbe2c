// Keeps other users of the machine away from a forwarded port, where they would act as the program.
import type { Socket } from "node:net";
import { ownerOfClient } from "../../../system/local-clients.ts";

const REMEDY = "pass { allowOtherUsers: true } to admit every user of this machine";

const refusal = (why: string): NodeJS.ErrnoException => Object.assign(new Error(`${why}: ${REMEDY}`), { code: "EACCES" });

/** Returns why the client is refused. Null: it runs as this process's user, or the system can't tell. */
export async function whyStranger(client: Socket): Promise<NodeJS.ErrnoException | null> {
  try {
    const owner = await ownerOfClient(client);
    if (owner === undefined || owner === process.geteuid!()) return null;
    const who = owner === null ? "the client closed its socket before its user could be checked" : `the client runs as uid ${owner}`;
    return refusal(`${who}, and the port only admits uid ${process.geteuid!()}`);
  } catch (error) {
    return refusal(`the client's user can't be checked (${(error as Error).message})`);
  }
}
