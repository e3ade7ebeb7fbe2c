// lego's DNS providers that Weft offers. src/doors/certificates/dns-providers.ts checks their variables.
package main

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"os"
	"strings"

	"github.com/go-acme/lego/v5/challenge"
	"github.com/go-acme/lego/v5/providers/dns/cloudflare"
	"github.com/go-acme/lego/v5/providers/dns/dnsupdate"
	"github.com/go-acme/lego/v5/providers/dns/exec"
	"github.com/miekg/dns"
)

type dnsAccess struct {
	Zone      string
	Provider  string
	Hook      string
	Variables map[string]string
}

func (a dnsAccess) open() (challenge.Provider, error) {
	// lego's default is HMAC-SHA1, but tsig-keygen and keymgr make keys for this one.
	if a.Provider == "rfc2136" {
		os.Setenv("RFC2136_TSIG_ALGORITHM", "hmac-sha256")
		os.Setenv("RFC2136_ZONES", a.Zone)
	}
	// These don't show in /proc/PID/environ.
	for name, value := range a.Variables {
		os.Setenv(name, value)
	}
	// A wildcard CNAME, as for dynamic DNS, also matches _acme-challenge until the record exists.
	os.Setenv("LEGO_DISABLE_CNAME_SUPPORT", "true")
	switch a.Provider {
	case "cloudflare":
		return cloudflare.NewDNSProvider()
	case "rfc2136":
		// It reads RFC2136_NAME where its own DNSUPDATE_NAME isn't set.
		return dnsupdate.NewDNSProvider()
	case "hook":
		return exec.NewDNSProviderConfig(&exec.Config{Program: a.Hook})
	}
	return nil, fmt.Errorf("this weft-acme has no provider %s: install the one of this version of Weft", a.Provider)
}

// serveZone returns the address of a resolver that only knows where the zone begins. lego's providers ask a resolver for that, and with
// split-horizon DNS, the host's would name a zone that the provider doesn't have, or none.
func serveZone(zone string) (string, error) {
	socket, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		return "", err
	}
	apex := dns.Fqdn(zone)
	answer := func(w dns.ResponseWriter, query *dns.Msg) {
		reply := new(dns.Msg).SetReply(query)
		if query.Question[0].Name == apex {
			reply.Answer = []dns.RR{&dns.SOA{Hdr: dns.RR_Header{Name: apex, Rrtype: dns.TypeSOA, Class: dns.ClassINET}, Ns: apex, Mbox: apex}}
		}
		_ = w.WriteMsg(reply)
	}
	go dns.ActivateAndServe(nil, socket, dns.HandlerFunc(answer))
	return socket.LocalAddr().String(), nil
}

// hookOutput is empty, or a colon and the last line that a hook has printed.
var hookOutput string

// hookLogger keeps the last line of a hook's output, which lego logs at the level Info, without attributes. It prints nothing.
type hookLogger struct{ slog.Handler }

func (hookLogger) Enabled(_ context.Context, level slog.Level) bool { return level == slog.LevelInfo }

func (hookLogger) Handle(_ context.Context, record slog.Record) error {
	if line := strings.TrimSpace(record.Message); line != "" && record.NumAttrs() == 0 {
		hookOutput = ": " + line
	}
	return nil
}
