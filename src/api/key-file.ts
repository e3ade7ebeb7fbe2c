// The text of a key file for static peers: one line with a seed in base64. A prefix marks the kind whose peers agree on their keys by a
// handshake. It isn't base64, so that versions without handshakes refuse the file instead of deriving keys from it.

export const HANDSHAKE_PREFIX = "weft2:";
