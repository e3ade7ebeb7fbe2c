// Which addresses `internet` stands for, in the words of the control plane. test/datapath/firewall.test.ts asks the engine.
import { expect, it } from "vitest";
import { addressBits, formatAddress } from "../../../src/net/address.ts";
import { containsAddress, parsePrefix } from "../../../src/net/prefix.ts";
import { insideRules, placeOf } from "../../../src/policy/rules.ts";

it.each([
  ["93.184.215.14", true],
  ["10.0.0.1", false],
  ["2606:2800:21f:cb07::1", true],
  ["fd00::1", false],
  ["64:ff9b::5db8:d70e", true], // 93.184.215.14 behind a NAT64
  ["64:ff9b::a00:1", false], // 10.0.0.1 there
  ["64:ff9b:1::5db8:d70e", false], // for local use (RFC 8215)
])("%s: %s", (text, isOnInternet) => {
  const place = placeOf(text);
  expect(addressBits(place.family) === 32).toBe(formatAddress(place).includes("."));
  expect(insideRules([]).some(({ prefix }) => containsAddress(parsePrefix(prefix), place))).toBe(!isOnInternet);
});
