// The clients and the framework of docs/program-clients.md. They are installed under build/partners.
import { createHash } from "node:crypto";
import { npmPackages } from "./npm-packages.ts";

const PACKAGES = [
  "pg@8.23.1",
  "mysql2@3.27.0",
  "ssh2@2.1.0",
  "ws@8.23.4",
  "axios@1.23.0",
  "redis@6.4.0",
  "ioredis@6.2.0",
  "@grpc/grpc-js@1.14.7",
  "prisma@7.10.1",
  "@prisma/client@7.10.1",
  "@prisma/adapter-pg@7.10.1",
  "fastify@5.12.13",
];

/** Returns a folder whose node_modules has them. */
export function programClientsFolder(): Promise<string> {
  const versions = createHash("sha256").update(PACKAGES.join()).digest("hex").slice(0, 8);
  return npmPackages(`program-clients-${versions}`, PACKAGES);
}
