// Who forwards known flows, and the reason that `weft info` shows if it is the engine.
import { expect, it } from "vitest";
import { type KernelAccess, type LoadedFastPath, loadFastPath } from "../../../../src/datapath/fast-path/load.ts";
import type { Programs } from "../../../../src/ports/fast-path.ts";

const FLOWS = {} as Programs;
const namespacePath = "/s/cables";

const refusal = (code: string, message: string) => async () => {
  throw Object.assign(new Error(message), { code });
};

interface Opened extends Omit<LoadedFastPath, "discard"> {
  readonly logged: readonly string[];
  /** Namespaces that were deleted, even if the daemon doesn't start. */
  readonly removed: readonly string[];
}

async function opened(kernel: boolean, access: Partial<KernelAccess>): Promise<Opened> {
  const [logged, removed]: [string[], string[]] = [[], []];
  const removeVeths = async (path: string): Promise<void> => void removed.push(path);
  const all = {
    load: async () => FLOWS,
    haveVeths: () => false,
    removeVeths,
    isRootless: false,
    isInUserNamespace: () => false,
    ...access,
  };
  const { discard, ...rest } = await loadFastPath({ kernel, stateDir: "/s" }, (_, line) => logged.push(line), all);
  await discard();
  return { ...rest, logged, removed };
}

it("is the kernel, if it accepts the programs", async () => {
  const veths = { namespacePath, areWanted: true };
  expect(await opened(true, {})).toEqual({
    flows: FLOWS,
    veths,
    info: { by: "kernel", reason: "" },
    logged: [],
    removed: [namespacePath],
  });
});

it.each([
  ["EPERM", "BPF_PROG_LOAD cable: EPERM (Operation not permitted)", "the daemon needs CAP_SYS_ADMIN and the system call bpf"],
  ["EINVAL", "BPF_PROG_LOAD cable: unknown func: EINVAL (Invalid argument)", "this needs Linux 5.10 or newer"],
])("is the engine after %s, with the kernel's words and a remedy, and one line in the log", async (code, message, remedy) => {
  const { logged, info, ...rest } = await opened(true, { load: refusal(code, message) });
  expect(rest).toEqual({ flows: null, veths: null, removed: [namespacePath] });
  expect(info).toEqual({ by: "engine", reason: expect.stringContaining(`${message}; ${remedy}`) });
  expect(logged).toEqual([expect.stringContaining(info.reason)]);
});

it("is the engine in an unprivileged container, where no capability would help", async () => {
  const { info } = await opened(true, { load: refusal("EPERM", "BPF_MAP_CREATE"), isInUserNamespace: () => true });
  expect(info).toEqual({ by: "engine", reason: expect.stringMatching(/^only the host's root .* unprivileged container$/) });
});

it("is the engine without root", async () => {
  const { info, logged } = await opened(true, { load: refusal("EPERM", "asked"), isRootless: true });
  expect(info).toEqual({ by: "engine", reason: "only root can load BPF programs" });
  expect(logged).toEqual([]);
});

it("is the engine if the setting says so, and then the kernel isn't asked", async () => {
  const info = { by: "engine", reason: "switched off by datapath.kernel" };
  expect(await opened(false, { load: refusal("EPERM", "asked") })).toEqual({ flows: null, veths: null, info, logged: [], removed: [] });
});

it("sandboxes keep their veths when the setting is switched off, and new ones get none", async () => {
  const { flows, veths, info, removed } = await opened(false, { haveVeths: () => true });
  expect([flows, veths, info.by, removed]).toEqual([null, { namespacePath, areWanted: false }, "engine", []]);
  const refused = await opened(false, { haveVeths: () => true, load: refusal("EPERM", "no") });
  expect(refused.logged).toEqual([expect.stringMatching(/^sandboxes that were created with datapath.kernel have no network: .* no; /)]);
  expect(refused.removed).toEqual([]);
});
