// Encodes a form as multipart/form-data, by the HTML standard. undici only knows its own FormData, and chooses another boundary than that
// of the header when it sends a form again after a redirect. A Blob is the same each time, and reads large files only when it is sent.
import { randomBytes } from "node:crypto";

const BOUNDARY_BYTES = 16;

const withCrLf = (text: string): string => text.replace(/\r\n|\r|\n/g, "\r\n");
const quoted = (name: string): string => `"${name.replace(/["\r\n]/g, encodeURIComponent)}"`;

export function formBody(form: FormData): Blob {
  const boundary = `----formdata-${randomBytes(BOUNDARY_BYTES).toString("hex")}`;
  const parts = [...form].flatMap(([name, value]) => {
    const head = `--${boundary}\r\nContent-Disposition: form-data; name=${quoted(withCrLf(name))}`;
    if (typeof value === "string") return [`${head}\r\n\r\n${withCrLf(value)}\r\n`];
    return [`${head}; filename=${quoted(value.name)}\r\nContent-Type: ${value.type || "application/octet-stream"}\r\n\r\n`, value, "\r\n"];
  });
  return new Blob([...parts, `--${boundary}--\r\n`], { type: `multipart/form-data; boundary=${boundary}` });
}
