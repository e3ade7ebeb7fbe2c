// The steps of the recordings in test/fixtures/dockerd. A real Docker and the simulated one must call the plugin alike for them.

export interface Spec {
  readonly name: string;
  readonly networks: readonly string[];
  readonly port?: number;
  readonly labels?: Readonly<Record<string, string>>;
}

/** The network "claimed" has Weft's IPAM driver. */
export const NETWORKS = ["front", "back", "claimed"] as const;

const SPECS: readonly Spec[] = [
  { name: "plain", networks: ["front"] },
  { name: "published", networks: ["front"], port: 8080 },
  { name: "leased", networks: ["claimed"] },
  { name: "twofold", networks: ["front", "back"], port: 8081 },
  { name: "refused", networks: ["front"], labels: { "weft.egres": "none" } },
];

export interface Recorded {
  create(spec: Spec): Promise<unknown>;
  start(name: string): Promise<unknown>;
  stop(name: string): Promise<unknown>;
  /** The calls since the last time. */
  calls(): Promise<string>;
}

export async function record(docker: Recorded): Promise<string> {
  let text = "";
  for (const spec of SPECS) {
    await docker.create(spec);
    await docker.calls();
    const failure = await docker.start(spec.name).then(
      () => "",
      ({ message }: Error) => `, fails with "${/\w+: container refused/.exec(message)?.[0] ?? message}"`,
    );
    text += `start ${spec.name}: ${await docker.calls()}${failure}\n`;
    if (failure !== "") continue;
    await docker.stop(spec.name);
    text += `stop ${spec.name}: ${await docker.calls()}\n`;
  }
  return text;
}
