// A call that waits for an object's lock while the object is removed must not use another one that took its
// name, because it doesn't hold that lock.
import { setImmediate as turn } from "node:timers/promises";
import { expect, it } from "vitest";
import { startController } from "../../support/fakes/controller.ts";
import { MemoryNat } from "../../support/fakes/memory-nat.ts";

function gate(): { readonly opened: Promise<void>; open(): void } {
  let open = (): void => {};
  const opened = new Promise<void>((resolve) => {
    open = resolve;
  });
  return { opened, open };
}

const turns = async (): Promise<void> => {
  for (let n = 0; n < 20; n++) await turn();
};

it("a second removal of a sandbox leaves a new one with its name alone, which is being created", async () => {
  const nat = new MemoryNat();
  const { controller, namespaces, datapath } = await startController({ options: { nat } });
  await controller.networks.create({ name: "net" });
  const request = { name: "web", networks: [{ network: "net" }] };
  await controller.sandboxes.create(request);
  const [flows, interfaces] = [gate(), gate()];
  nat.forget = () => flows.opened;
  const first = controller.sandboxes.remove("web", true);
  const second = controller.sandboxes.remove("web", true).catch((error: Error) => error.message);
  await turns();
  const configure = namespaces.configure.bind(namespaces);
  namespaces.configure = (...config) => interfaces.opened.then(() => configure(...config));
  const created = controller.sandboxes.create(request);
  await turns();
  flows.open();
  await first;
  await turns();
  interfaces.open();
  expect(await second).toBe("sandbox web not found");
  const { sandbox, endpoints } = await created;
  expect(controller.sandboxes.inspect("web").sandbox.id).toBe(sandbox.id);
  expect(namespaces.inode(sandbox.namespacePath)).not.toBeNull();
  expect(datapath.declared.has(`endpoint/${endpoints[0]!.endpoint.id}`)).toBe(true);
});

it("a connect to a network that is removed doesn't attach to a new one with its name", async () => {
  const { controller, namespaces, store } = await startController();
  for (const name of ["net", "other"]) await controller.networks.create({ name });
  await controller.sandboxes.create({ name: "web", networks: [] });
  const withdrawal = gate();
  const configure = namespaces.configure.bind(namespaces);
  namespaces.configure = (...config) => withdrawal.opened.then(() => configure(...config));
  const busy = controller.sandboxes.connect("web", { network: "other" });
  await turns();
  // It holds the network and waits for the sandbox.
  const removal = controller.networks.remove("net");
  const waiting = controller.sandboxes.connect("web", { network: "net" }).catch((error: Error) => error.message);
  await turns();
  await removal;
  const again = controller.networks.create({ name: "net" });
  withdrawal.open();
  await Promise.all([again, busy]);
  expect(await waiting).toBe("network net not found");
  await controller.networks.remove("net");
  await startController({ store, namespaces });
});
