// Docker Compose for the machines of docker-hosts.ts. It has a file of its own, so that only tests that use it have it downloaded.
import { composePackages } from "../../scripts/oracle/packages.mjs";
import { EDITION } from "./partners.ts";

/** Returns the program docker-compose. */
export const composeProgram = async (): Promise<string> => (EDITION === undefined ? await composePackages() : "docker-compose");
