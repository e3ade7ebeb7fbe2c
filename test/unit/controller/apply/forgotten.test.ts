// What the controller remembers about an object ends with the object.
import { afterEach, expect, it, vi } from "vitest";
import { Inputs } from "../../../../src/controller/state/inputs.ts";
import { MemberEvents } from "../../../../src/controller/state/member-events.ts";
import { startController } from "../../../support/fakes/controller.ts";

afterEach(() => void vi.restoreAllMocks());

it("forgets the inputs and members of removed objects", async () => {
  const { controller } = await startController();
  const remembered = new Set<string>();
  const [{ read, forget }, { compare, forget: forgetMembers }] = [Inputs.prototype, MemberEvents.prototype];
  vi.spyOn(Inputs.prototype, "read").mockImplementation(function (this: Inputs, owner, compute) {
    remembered.add(owner);
    return read.call(this, owner, compute);
  });
  vi.spyOn(Inputs.prototype, "forget").mockImplementation(function (this: Inputs, owner) {
    remembered.delete(owner);
    forget.call(this, owner);
  });
  vi.spyOn(MemberEvents.prototype, "compare").mockImplementation(function (this: MemberEvents, service, members) {
    remembered.add(`members/${service.id}`);
    compare.call(this, service, members);
  });
  vi.spyOn(MemberEvents.prototype, "forget").mockImplementation(function (this: MemberEvents, id) {
    remembered.delete(`members/${id}`);
    forgetMembers.call(this, id);
  });
  const ofObjects = (): string[] => [...remembered].filter((owner) => owner.includes("/"));

  await controller.networks.create({ name: "shop" });
  await controller.services.create({ name: "web", networks: [{ network: "shop" }] });
  await controller.sandboxes.create({ name: "web-1", service: "web" });
  expect(ofObjects().map((owner) => owner.split("/")[0])).toEqual(expect.arrayContaining(["network", "endpoint", "host", "members"]));
  await controller.sandboxes.remove("web-1", true);
  await controller.services.remove("web");
  await controller.networks.remove("shop");
  expect(ofObjects()).toEqual([]);
});
