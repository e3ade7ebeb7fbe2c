// The text of a key file for static peers: one line with a prefix, and a seed in base64. A file without the prefix is of the old kind. It
// means the same here, but 0.7.0 and earlier make no handshake with it.

export const KEY_FILE_PREFIX = "weft2:";
