// The ports of servers that are hardly ever meant to be public. The map's page loads this file, so it imports nothing.
export const INNER_PORTS: Readonly<Record<number, string>> = {
  1433: "SQL Server",
  2375: "Docker's API",
  2379: "etcd",
  3306: "MySQL",
  5432: "PostgreSQL",
  5672: "RabbitMQ",
  6379: "Redis",
  9092: "Kafka",
  9200: "Elasticsearch",
  11211: "memcached",
  27017: "MongoDB",
};
