// What no test runs of the pages on several hosts.
import type { Omissions } from "./omission.ts";

export const CLUSTERS: Omissions = {
  "docs/clusters.md": {
    notRun: [
      {
        reason: "Debian 12 has no `docker compose`: test/nightly/first-examples.test.ts runs it on Debian 13",
        commands: ["docker compose up -d --no-deps web"],
      },
    ],
  },
  "docs/high-availability.md": {
    notRun: [
      {
        reason: "it downloads etcd, and the hosts have Debian's",
        commands: [
          "curl -fL https://github.com/etcd-io/etcd/releases/download/v3.5.30/etcd-v3.5.30-linux-amd64.tar.gz \\\n  | tar -xz -C /usr/local/bin --no-same-owner --strip-components=1 etcd-v3.5.30-linux-amd64/etcd",
        ],
      },
      {
        reason: "an etcd of one's own needs certificates: test/nightly/cluster-etcd.test.ts makes some",
        commands: [
          "weft cluster init --store https://192.0.2.1:2379,https://192.0.2.2:2379,https://192.0.2.3:2379 \\\n  --store-ca /etc/weft/etcd-ca.pem --store-cert /etc/weft/etcd.pem --store-key /etc/weft/etcd.key",
        ],
      },
    ],
  },
  "docs/nat.md": { cannotRun: "its hosts are in two clouds and behind a home router: test/e2e/clouds.test.ts runs the page there" },
  "docs/http-proxy.md": { cannotRun: "it needs a proxy and a second address: test/nightly/http-proxy.test.ts follows the page" },
  "docs/tcp-fallback.md": { hasNoExample: true, hasNoCommands: true },
  "docs/theft.md": { cannotRun: "it needs domains and a CA: test/nightly/cluster-theft-domains.test.ts runs the page with them" },
  "docs/peers.md": {
    notRun: [
      {
        reason: "the kernels of most machines for tests have no ESP: test/nightly/esp-kernel-cli.test.ts starts one that has it",
        commands: [
          "ip link add vx type vxlan id 4097 dstport 4789 remote $W local $L dev eth0 && ip link set vx mtu 1408 up",
          "ip xfrm state add src $L dst $W proto esp spi 0x2002 mode transport replay-window 128 flag esn \\\n   aead 'rfc4106(gcm(aes))' 0x<in.key><in.salt> 128 encap espinudp 4500 4500 0.0.0.0",
          "ip xfrm state add src $W dst $L proto esp spi 0x1001 mode transport replay-window 128 flag esn \\\n   aead 'rfc4106(gcm(aes))' 0x<out.key><out.salt> 128 encap espinudp 4500 4500 0.0.0.0",
          "ip xfrm policy add dir out src $L dst $W proto udp dport 4789 tmpl src $L dst $W proto esp mode transport",
          "ip xfrm policy add dir in  src $W dst $L proto udp dport 4789 tmpl src $W dst $L proto esp mode transport",
        ],
      },
    ],
  },
  "docs/routes.md": {
    notRun: [
      {
        reason: "test/nightly/bgp.test.ts has bird and FRR",
        commands: [
          "weft route config bird > /etc/bird/weft.conf && birdc configure",
          "weft route config frr > /etc/frr/weft.conf",
          "vtysh -f /etc/frr/weft.conf",
          "vtysh -w",
        ],
      },
    ],
  },
  "docs/kubernetes.md": {
    notRun: [
      {
        reason: "test/nightly/kubernetes-cluster.test.ts has a real cluster",
        commands: [
          "weft kubernetes manifest --image registry.example.com/weft:0.7.0 | kubectl apply -f -",
          "weft policy explain shop/web shop/db:5432",
          "weft drops shop/db",
          "weft trace shop/web shop/db",
          "kubectl drain node-1 --ignore-daemonsets",
          "rm /etc/cni/net.d/10-flannel.conflist; for one in flannel.1 flannel-v6.1 cni0; do ip link del $one; done",
          "systemctl restart weft",
          "kubectl uncordon node-1",
          "kubectl -n kube-system delete daemonset weft",
          "rm /etc/cni/net.d/10-weft.conflist",
        ],
      },
    ],
    cannotRun: "it needs a Kubernetes cluster and a registry: test/nightly/kubernetes-cluster.test.ts has a cluster",
    hasNoCommands: true,
  },
};
