// Certificates by openssl: an authority in a folder, and certificates that it signs. The files are PEM, and keys have no passphrase.
// @needs openssl
import { execFileSync } from "node:child_process";
import { join } from "node:path";

export interface Certificate {
  readonly cert: string;
  readonly key: string;
}

const openssl = (...args: readonly string[]): void => void execFileSync("openssl", args, { stdio: ["ignore", "ignore", "pipe"] });

export class TestAuthority implements Certificate {
  readonly cert: string;
  readonly key: string;
  readonly #folder: string;

  constructor(folder: string, name: string) {
    this.#folder = folder;
    ({ cert: this.cert, key: this.key } = this.#files(name));
    openssl(...this.#request(name), "-days", "2", "-keyout", this.key, "-out", this.cert);
  }

  /** `names`: "DNS:localhost,IP:127.0.0.1". `organization`: Kubernetes uses it as the user's group. */
  sign(name: string, names: string, organization = ""): Certificate {
    const { cert, key } = this.#files(name);
    const signing = [
      "-CA",
      this.cert,
      "-CAkey",
      this.key,
      "-addext",
      `subjectAltName=${names}`,
      "-addext",
      "basicConstraints=critical,CA:FALSE",
    ];
    openssl(...this.#request(name, organization), ...signing, "-days", "2", "-keyout", key, "-out", cert);
    return { cert, key };
  }

  /** Creates a certificate that expired yesterday. */
  expired({ cert, key }: Certificate): Certificate {
    const [old, request] = [`${cert}.old`, `${cert}.request`];
    openssl("x509", "-x509toreq", "-copy_extensions", "copyall", "-in", cert, "-signkey", key, "-out", request);
    const signing = ["-req", "-in", request, "-copy_extensions", "copyall", "-CA", this.cert, "-CAkey", this.key, "-CAcreateserial"];
    openssl("x509", ...signing, "-days", "-1", "-out", old);
    return { cert: old, key };
  }

  #request(name: string, organization = ""): string[] {
    const subject = `${organization === "" ? "" : `/O=${organization}`}/CN=${name}`;
    return ["req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj", subject];
  }

  #files(name: string): Certificate {
    return { cert: join(this.#folder, `${name}.pem`), key: join(this.#folder, `${name}.key`) };
  }
}
