// An error's facts and steps reach other hosts.
import type { ServiceError } from "@grpc/grpc-js";
import { expect, it } from "vitest";
import { fromFailure, fromStatus, toFailure, toStatus } from "../../../src/api/status.ts";
import { addressInUse } from "../../../src/base/errors.ts";
import { createLogger } from "../../../src/base/log.ts";
import { option, render, say } from "../../../src/base/phrase.ts";

const log = createLogger({ level: "error", format: "json", to: { write: () => {} } });

it("passes on facts and steps, whatever the words are", () => {
  const sent = addressInUse(say`kein Platz: ${option("driver", "overlay")}`, { address: "10.0.0.0/24" });
  for (const error of [fromStatus(toStatus(sent, "M", log) as ServiceError)!, fromFailure(toFailure(sent, "M", log))!])
    expect([error.message, render(error.phrase, "docker"), error.facts]).toEqual([
      sent.message,
      "kein Platz: -o weft.driver=overlay",
      sent.facts,
    ]);
});

it.each(["", "{", "null", '{"phrase":[7]}'])("keeps the message if the values are %s", (errorValues) => {
  expect(fromFailure({ errorCode: "FORBIDDEN", error: "no", errorValues })).toMatchObject({ code: "FORBIDDEN", message: "no", facts: {} });
});
