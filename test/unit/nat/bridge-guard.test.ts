// What the guard does if the kernel refuses its tables. test/e2e/docker-bridge-guard.test.ts has the real kernel and Docker.
import { expect, it } from "vitest";
import { BridgeGuard, type ConfinedPort, GUARD } from "../../../src/nat/bridge-guard.ts";
import { Nft } from "../../../src/nat/nft.ts";
import { expectRemedy, sentence } from "../../support/diagnostics.ts";

const PORTS = [{ interfaceName: "veth1", addresses: ["10.71.0.3/24"] }];
const REFUSAL = "Error: Could not process rule: Operation not supported\ntable bridge weft_guard\n^^^^^\n";

function kernel(): { readonly guard: BridgeGuard<ConfinedPort>; readonly state: { hasBridges: boolean; tables: string; changes: number } } {
  const state = { hasBridges: false, tables: "", changes: 0 };
  const nft = new Nft({
    async runNftables(commands) {
      const done = { code: 0, output: "", error: "", generation: null };
      if (commands.startsWith("list")) return { ...done, code: Number(state.tables === ""), output: state.tables };
      if (!state.hasBridges) return { ...done, code: 1, error: REFUSAL };
      state.tables = commands.includes("chain") ? commands : "";
      return done;
    },
  });
  return { guard: new BridgeGuard(GUARD, nft, () => void state.changes++), state };
}

it("warns while the kernel refuses the rules, and tries again at each audit", async () => {
  const { guard, state } = kernel();
  await guard.follow(PORTS);
  expect(sentence(guard.warning)).toContain(
    "refused the table bridge weft_guard (Could not process rule: Operation not supported): use a kernel",
  );
  await expectRemedy(
    "egress-unenforced",
    () => [guard.warning],
    async () => {
      state.hasBridges = true;
      await guard.audit();
    },
  );
  await guard.audit();
  expect([guard.warning, state.changes]).toEqual([null, 1]);
});

it("needs nothing from the kernel without confined containers", async () => {
  const { guard } = kernel();
  await guard.follow([]);
  expect(guard.warning).toBeNull();
  await guard.follow(PORTS);
  await guard.follow([]);
  expect(guard.warning).toBeNull();
});

it("keeps an earlier daemon's tables until it has a plan", async () => {
  const { guard, state } = kernel();
  Object.assign(state, { hasBridges: true, tables: "earlier" });
  await guard.audit();
  expect(state.tables).toBe("earlier");
  await guard.follow([]);
  expect(state.tables).toBe("");
});
