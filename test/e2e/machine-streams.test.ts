// Machines on the stream sockets of the Linux daemon, with the cases that test/portable/machines.test.ts runs on a portable one.
// @needs namespaces
import { afterAll, beforeAll, describe } from "vitest";
import { connect, type Weft } from "../../src/api/library.ts";
import { Daemon } from "../support/daemon.ts";
import { Lab } from "../support/hosts.ts";
import { machineCases } from "../support/portable/machine-cases.ts";

const lab = new Lab();
let api: Weft;

beforeAll(async () => {
  const { socket } = await Daemon.start(lab, await lab.host("h"));
  api = await connect({ socket });
  lab.defer(() => api.close());
});
afterAll(() => lab.dispose());

describe("the Linux daemon with machines", () => machineCases(async () => api));
