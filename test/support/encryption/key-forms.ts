// Keys as they might be written down by mistake.

/** Strings that any text or file with these bytes (16 or more) would contain. */
export function formsOf(key: Uint8Array): string[] {
  const bytes = Buffer.from(key.subarray(0, 16));
  const hex = bytes.toString("hex");
  const pairs = hex.match(/../g)!;
  return [
    bytes.toString("latin1"),
    ...[hex, hex.toUpperCase(), pairs.join(" "), pairs.join(":")],
    ...[0, 1, 2].map((skipped) => bytes.subarray(skipped).toString("base64").slice(0, 16)),
    ...[0, 1, 2].map((skipped) => bytes.subarray(skipped).toString("base64url").slice(0, 16)),
    ...[",", ", ", ":"].map((separator) => [...bytes].join(separator)),
  ];
}
