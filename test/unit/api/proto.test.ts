// The messages of the API are prepared one by one, with those that they consist of.
import { expect, it } from "vitest";
import { SERVICES } from "../../../src/api/proto.ts";

interface Method {
  requestSerialize(value: object): Buffer;
  requestDeserialize(bytes: Buffer): object;
  responseSerialize(value: object): Buffer;
  responseDeserialize(bytes: Buffer): object;
}

it.each(Object.entries(SERVICES))("%s has all messages of its methods", (_, service) => {
  for (const method of Object.values(service) as unknown as Method[]) {
    expect(method.requestDeserialize(method.requestSerialize({}))).toBeTypeOf("object");
    expect(method.responseDeserialize(method.responseSerialize({}))).toBeTypeOf("object");
  }
});

it("reads messages within messages, enumerations and long numbers", () => {
  const { responseSerialize, responseDeserialize } = SERVICES.network.Inspect;
  const network = { name: "n", role: "NETWORK_ROLE_USER" as const, ipam: [{ subnet: "10.1.0.0/24", auxAddresses: { a: "10.1.0.9" } }] };
  expect(responseDeserialize(responseSerialize({ network }))).toMatchObject({ network });
  const { event } = SERVICES;
  const events = [{ sequence: "9007199254740993", attributes: { a: "b" } }];
  expect(event.Watch.responseDeserialize(event.Watch.responseSerialize({ events }))).toMatchObject({ events });
});
