// Decodes a Compose project's files for reading, never for editing. Compose accepts YAML in UTF-16 after a byte order mark, and any bytes
// in the comments and values of its files of variables.
import { legacyHookDecode } from "@exodus/bytes/encoding-lite.js";

/** The Encoding Standard's "decode". A byte that isn't UTF-8 becomes U+FFFD, which is part of no name, address or keyword. */
export const composeText = (bytes: Uint8Array): string => legacyHookDecode(bytes, "utf-8");
