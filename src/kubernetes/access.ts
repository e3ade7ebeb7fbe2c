// Where the API server is and who we are there, from a kubeconfig file or the service account of a pod. Files with certificates and tokens
// are read again for each request, because kubelet renews its certificate, and the token of a pod, in place.

import { existsSync, readFileSync } from "node:fs";
import { dirname, resolve } from "node:path";
import { z } from "zod";
import { invalidArgument, unavailable } from "../base/errors.ts";
import { whyUnreadable } from "../base/file-errors.ts";
import { render } from "../base/phrase.ts";

export interface Credentials {
  /** PEM. Absent: the system has no list of authorities, and those that Node trusts are used. */
  readonly ca?: string;
  readonly cert?: string;
  readonly key?: string;
  readonly token?: string;
}

export interface Access {
  /** "https://192.0.2.1:6443" */
  readonly server: string;
  /** The name in the server's certificate, if it differs from the URL's. */
  readonly serverName: string | null;
  readonly isVerified: boolean;
  /** What errors call it: "the kubeconfig /etc/kubernetes/kubelet.conf". */
  readonly from: string;
  /** Throws UNAVAILABLE if a file can't be read. */
  credentials(): Credentials;
}

/** The system's authorities, which kubectl trusts if a kubeconfig names none: on Debian and Alpine, Red Hat, SUSE. */
const SYSTEM_AUTHORITIES = ["/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt", "/etc/ssl/ca-bundle.pem"];

function systemAuthorities(from: string): string | undefined {
  const path = process.env.SSL_CERT_FILE || SYSTEM_AUTHORITIES.find((one) => existsSync(one));
  return path === undefined ? undefined : read(path, from);
}

const ACCOUNT_FOLDER = "/var/run/secrets/kubernetes.io/serviceaccount";

const text = z.string().nullish();
const kubeconfig = z.looseObject({
  "current-context": text,
  contexts: z.array(z.looseObject({ name: z.string(), context: z.looseObject({ cluster: z.string(), user: text }) })).nullish(),
  clusters: z.array(z.looseObject({ name: z.string(), cluster: z.looseObject({ server: z.string() }) })).nullish(),
  users: z.array(z.looseObject({ name: z.string(), user: z.looseObject({}).nullish() })).nullish(),
});

/** Settings in a kubeconfig that Weft doesn't support, with the remedy. Without them, the API server would treat Weft as another user. */
const REFUSED: Readonly<Record<string, string>> = {
  exec: "Weft doesn't start programs to get credentials: configure a certificate, a token or a tokenFile for the user",
  "auth-provider": "Kubernetes has removed these providers: configure a certificate, a token or a tokenFile for the user",
  username: "API servers don't accept passwords: configure a certificate, a token or a tokenFile for the user",
  as: "Weft doesn't support impersonation: use a user that has the rights itself",
  "proxy-url": "Weft connects to the API server directly: use an address that this host can reach",
};

function refuse(given: Readonly<Record<string, unknown>>, at: string): void {
  for (const [field, remedy] of Object.entries(REFUSED)) {
    if (given[field]) throw invalidArgument(`${at} has the field ${field}. ${remedy}`);
  }
}

function read(path: string, from: string): string {
  try {
    return readFileSync(path, "utf8");
  } catch (error) {
    throw unavailable(`${from}: cannot read ${path}: ${render(whyUnreadable(error))}`);
  }
}

function serverOf(given: string, from: string): string {
  const url = URL.canParse(given) ? new URL(given) : null;
  if (url?.protocol !== "https:")
    throw invalidArgument(`${from}: the server "${given}" doesn't use https: set a URL such as https://192.0.2.1:6443`);
  return url.href.replace(/\/+$/, "");
}

/** `context`: used instead of the file's current context. */
export async function readKubeconfig(path: string, context: string | null = null): Promise<Access> {
  const { yamlValue } = await import("../base/yaml.ts");
  return accessBy(path, yamlValue, context);
}

/**
 * The same for a file that may appear later, like kubelet's when its node joins the cluster. Until then, each request fails with that
 * reason.
 */
export async function awaitKubeconfig(path: string): Promise<Access> {
  const { yamlValue } = await import("../base/yaml.ts");
  let found: Access | null = null;
  const current = (): Access => {
    found ??= accessBy(path, yamlValue, null);
    return found;
  };
  if (existsSync(path)) current();
  return {
    from: `the kubeconfig ${path}`,
    get server() {
      return current().server;
    },
    get serverName() {
      return current().serverName;
    },
    get isVerified() {
      return current().isVerified;
    },
    credentials: () => current().credentials(),
  };
}

function accessBy(path: string, parse: (content: string) => unknown, context: string | null): Access {
  const from = `the kubeconfig ${path}`;
  const content = read(path, from);
  let document: unknown;
  try {
    document = parse(content);
  } catch (error) {
    throw invalidArgument(`${from} isn't YAML: ${(error as Error).message}`);
  }
  const result = kubeconfig.safeParse(document);
  if (!result.success) {
    const [{ path: at, message }] = result.error.issues as [z.core.$ZodIssue];
    throw invalidArgument(`${from}: ${at.join(".") || "the file"}: ${message}. Create it with "kubectl config"`);
  }
  const { contexts, clusters, users } = result.data;
  type Named = readonly { readonly name: string; readonly [what: string]: unknown }[] | null | undefined;
  const find = (all: Named, what: string, name: string): Readonly<Record<string, unknown>> => {
    const found = all?.find((one) => one.name === name);
    if (found === undefined)
      throw invalidArgument(`${from} has no ${what} "${name}". Available: ${all?.map((one) => one.name).join(", ") || "none"}`);
    return (found[what] ?? {}) as Readonly<Record<string, unknown>>;
  };
  const wanted = context ?? result.data["current-context"] ?? "";
  const chosen = find(contexts, "context", wanted);
  const cluster = find(clusters, "cluster", String(chosen.cluster));
  const user = chosen.user ? find(users, "user", String(chosen.user)) : {};
  refuse(cluster, `${from}: the cluster "${chosen.cluster}"`);
  refuse(user, `${from}: the user "${chosen.user}"`);
  /** Inline data take precedence over files, as in kubectl. */
  const pem = (given: Readonly<Record<string, unknown>>, field: string): string | undefined => {
    const data = given[`${field}-data`];
    if (data) return Buffer.from(String(data), "base64").toString();
    return given[field] ? read(resolve(dirname(path), String(given[field])), from) : undefined;
  };
  return {
    server: serverOf(String(cluster.server), from),
    serverName: cluster["tls-server-name"] ? String(cluster["tls-server-name"]) : null,
    isVerified: cluster["insecure-skip-tls-verify"] !== true,
    from,
    credentials() {
      const token = user.tokenFile ? read(resolve(dirname(path), String(user.tokenFile)), from).trim() : user.token;
      const [ca, cert, key] = [
        pem(cluster, "certificate-authority") ?? systemAuthorities(from),
        pem(user, "client-certificate"),
        pem(user, "client-key"),
      ];
      return { ...(ca && { ca }), ...(cert && { cert }), ...(key && { key }), ...(token ? { token: String(token) } : {}) };
    },
  };
}

/** The service account of the pod that the daemon runs in. `folder`: where kubelet mounts its files. */
export function readServiceAccount(environment: NodeJS.ProcessEnv = process.env, folder = ACCOUNT_FOLDER): Access {
  const from = "the pod's service account";
  const { KUBERNETES_SERVICE_HOST: host, KUBERNETES_SERVICE_PORT: port = "443" } = environment;
  if (!host) {
    throw invalidArgument(
      "KUBERNETES_SERVICE_HOST isn't set, so this daemon isn't running in a pod: set kubernetes.config to a kubeconfig file",
    );
  }
  return {
    server: serverOf(`https://${host.includes(":") ? `[${host}]` : host}:${port}`, from),
    ...{ serverName: null, isVerified: true, from },
    credentials: () => ({ ca: read(`${folder}/ca.crt`, from), token: read(`${folder}/token`, from).trim() }),
  };
}
