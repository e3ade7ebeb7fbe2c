// The fields that the areas pick from the JSON of `inspect` and `ls`. Whether both engines really have them is what is compared.

export interface NetworkDocument {
  Name: string;
  Ingress: boolean;
  Attachable: boolean;
  IPAM: { Config: unknown };
  Containers: object;
}

export interface ContainerDocument {
  NetworkSettings: { Networks: Record<string, { IPAddress: string }>; Ports: unknown };
}

export interface ServiceDocument {
  Spec?: { Name?: string; Labels?: unknown; EndpointSpec?: unknown };
  Endpoint?: { Spec?: unknown; Ports?: unknown; VirtualIPs?: unknown[] };
}

export interface NodeDocument {
  Spec: unknown;
  Description: { Hostname: string };
  Status: unknown;
  ManagerStatus: { Leader: boolean; Reachability: string };
}
