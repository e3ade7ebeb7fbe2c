// The counterpart of bench/program.ts with wireguard-go and its netstack: a WireGuard peer and gVisor's TCP in one unprivileged process.
//
//	netstack server ADDRESS             prints its address when it is ready
//	netstack client ADDRESS SECONDS     prints its measurements as JSON
//	netstack download ADDRESS SECONDS   only measures the throughput
package main

import (
	"bytes"
	"crypto/ecdh"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"runtime/debug"
	"sort"
	"strconv"
	"strings"
	"time"

	"golang.zx2c4.com/wireguard/conn"
	"golang.zx2c4.com/wireguard/device"
	"golang.zx2c4.com/wireguard/tun/netstack"
)

const (
	serverAddress = "10.232.1.1"
	clientAddress = "10.232.1.2"
	udpPort       = 51820
	echoPort      = 7
	sourcePort    = 19
	idleCount     = 1000
	roundTrips    = 2000
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// The keys protect nothing, so each side computes them from a byte.
func key(seed byte) *ecdh.PrivateKey {
	return must(ecdh.X25519().NewPrivateKey(bytes.Repeat([]byte{seed}, 32)))
}

func start(address string, own, peer byte, more string) *netstack.Net {
	tun, stack, err := netstack.CreateNetTUN([]netip.Addr{netip.MustParseAddr(address)}, nil, device.DefaultMTU)
	must(tun, err)
	wireguard := device.NewDevice(tun, conn.NewDefaultBind(), device.NewLogger(device.LogLevelSilent, ""))
	settings := "private_key=%x\nlisten_port=%d\npublic_key=%x\nallowed_ip=0.0.0.0/0\n%s"
	must(0, wireguard.IpcSet(fmt.Sprintf(settings, key(own).Bytes(), udpPort, key(peer).PublicKey().Bytes(), more)))
	must(0, wireguard.Up())
	return stack
}

func accept(listener net.Listener, handle func(net.Conn)) {
	for {
		go handle(must(listener.Accept()))
	}
}

func serve() {
	stack := start(serverAddress, 1, 2, "")
	go accept(must(stack.ListenTCP(&net.TCPAddr{Port: echoPort})), func(client net.Conn) {
		io.CopyBuffer(client, client, make([]byte, 64))
		client.Close()
	})
	source := must(stack.ListenTCP(&net.TCPAddr{Port: sourcePort}))
	fmt.Println(os.Args[2])
	accept(source, func(client net.Conn) {
		for chunk := make([]byte, 1<<16); ; {
			if _, err := client.Write(chunk); err != nil {
				client.Close()
				return
			}
		}
	})
}

func residentMb() float64 {
	debug.FreeOSMemory()
	pages := strings.Fields(string(must(os.ReadFile("/proc/self/statm"))))[1]
	return must(strconv.ParseFloat(pages, 64)) * float64(os.Getpagesize()) / 1e6
}

func exchange(connection net.Conn) net.Conn {
	one := []byte{1}
	must(connection.Write(one))
	must(connection.Read(one))
	return connection
}

func measure(server string, seconds float64) map[string]float64 {
	results := map[string]float64{}
	started := time.Now()
	stack := start(clientAddress, 2, 1, fmt.Sprintf("endpoint=%s:%d\n", server, udpPort))
	dial := func(port int) net.Conn { return must(stack.Dial("tcp", fmt.Sprintf("%s:%d", serverAddress, port))) }
	first := exchange(dial(echoPort))
	if os.Args[1] == "download" {
		return map[string]float64{"mbps": downloadMbps(dial(sourcePort), seconds)}
	}
	results["firstMs"] = time.Since(started).Seconds() * 1e3

	var idle []net.Conn
	for _, metric := range []string{"idleMb", "moreIdleMb"} {
		before := residentMb()
		for range idleCount {
			idle = append(idle, exchange(dial(echoPort)))
		}
		results[metric] = residentMb() - before
	}
	for _, connection := range idle {
		connection.Close()
	}

	var times []float64
	for range roundTrips {
		started = time.Now()
		exchange(first)
		times = append(times, time.Since(started).Seconds()*1e6)
	}
	sort.Float64s(times)
	results["roundTripUs"] = times[roundTrips/2]
	results["mbps"] = downloadMbps(dial(sourcePort), seconds)
	return results
}

// The first second doesn't count.
func downloadMbps(source net.Conn, seconds float64) float64 {
	chunk := make([]byte, 1<<16)
	download := func(seconds float64) float64 {
		total := 0
		started := time.Now()
		for time.Since(started).Seconds() < seconds {
			total += must(source.Read(chunk))
		}
		return float64(total) * 8 / 1e6 / time.Since(started).Seconds()
	}
	download(1)
	return download(seconds)
}

func main() {
	if os.Args[1] == "server" {
		serve()
	}
	must(0, json.NewEncoder(os.Stdout).Encode(measure(os.Args[2], must(strconv.ParseFloat(os.Args[3], 64)))))
}
