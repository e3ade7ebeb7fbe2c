// weft-acme orders one certificate by TLS-ALPN-01 or DNS-01. lego is the ACME client, and has the clients of DNS providers.
// src/doors/certificates/lego.ts starts this program and decides everything else. Each message is one line of JSON:
//
//	stdin   the order, with all secrets, which therefore are neither in the arguments nor in a file
//	stdout  {"keyAuthorization"}, when the challenge is known and its DNS record is created
//	stdin   {}, when the CA may validate it
//	stdout  {"certificate", "key"} or {"error"}
//
// When stdin ends, the program removes its DNS record and exits.
package main

import (
	"context"
	"crypto"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"sync"
	"syscall"
	"time"

	"github.com/go-acme/lego/v5/acme"
	"github.com/go-acme/lego/v5/certcrypto"
	"github.com/go-acme/lego/v5/certificate"
	"github.com/go-acme/lego/v5/challenge"
	"github.com/go-acme/lego/v5/challenge/dns01"
	"github.com/go-acme/lego/v5/lego"
	"github.com/go-acme/lego/v5/log"
	"github.com/go-acme/lego/v5/registration"
)

const cleanUpTime = 20 * time.Second

type order struct {
	Name       string
	Directory  string
	Root       string // PEM. Empty: the host's roots.
	AccountKey string
	DNS        *dnsAccess // Nil: TLS-ALPN-01.
}

type account struct{ key crypto.Signer }

func (a account) GetEmail() string                       { return "" }
func (a account) GetRegistration() *acme.ExtendedAccount { return nil }
func (a account) GetPrivateKey() crypto.Signer           { return a.key }

// solver holds lego back until the daemon says that the CA would find the answer.
type solver struct {
	records challenge.Provider // Nil: the front doors answer.
	proceed chan struct{}
	mutex   sync.Mutex
	remove  func() error
}

func (s *solver) Present(ctx context.Context, domain, token, keyAuth string) error {
	if err := s.create(ctx, domain, token, keyAuth); err != nil {
		return err
	}
	say(map[string]string{"keyAuthorization": keyAuth})
	<-s.proceed
	return nil
}

func (s *solver) create(ctx context.Context, domain, token, keyAuth string) error {
	if s.records == nil {
		return nil
	}
	s.mutex.Lock()
	defer s.mutex.Unlock()
	hookOutput = ""
	if err := s.records.Present(ctx, domain, token, keyAuth); err != nil {
		return providerError{fmt.Errorf("%w%s", err, hookOutput)}
	}
	s.remove = func() error { return s.records.CleanUp(ctx, domain, token, keyAuth) }
	return nil
}

func (s *solver) CleanUp(_ context.Context, _, _, _ string) error {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	remove := s.remove
	s.remove = nil
	if remove == nil {
		return nil
	}
	return remove()
}

// Timeout keeps lego from sleeping before its own propagation check, which is off.
func (s *solver) Timeout() (timeout, interval time.Duration) { return time.Minute, time.Millisecond }

type providerError struct{ error }

func obtain(ctx context.Context, o order, s *solver) (*certificate.Resource, error) {
	key, err := certcrypto.ParsePEMPrivateKey([]byte(o.AccountKey))
	if err != nil {
		return nil, err
	}
	config := lego.NewConfig(account{key})
	config.CADirURL, config.UserAgent = o.Directory, "weft"
	if o.Root != "" {
		roots := x509.NewCertPool()
		roots.AppendCertsFromPEM([]byte(o.Root))
		config.HTTPClient.Transport.(*http.Transport).TLSClientConfig.RootCAs = roots
	}
	client, err := lego.NewClient(config)
	if err != nil {
		return nil, err
	}
	if o.DNS == nil {
		err = client.Challenge.SetTLSALPN01Provider(s)
	} else {
		err = useDNS(client, *o.DNS, s)
	}
	if err != nil {
		return nil, err
	}
	// The CA answers with the account that has this key, if there is one.
	if _, err := client.Registration.Register(ctx, registration.RegisterOptions{TermsOfServiceAgreed: true}); err != nil {
		return nil, err
	}
	return client.Certificate.Obtain(ctx, certificate.ObtainRequest{Domains: []string{o.Name}, KeyType: certcrypto.EC256, Bundle: true})
}

func useDNS(client *lego.Client, access dnsAccess, s *solver) error {
	resolver, err := serveZone(access.Zone)
	if err != nil {
		return err
	}
	if s.records, err = access.open(); err != nil {
		return providerError{err}
	}
	dns01.SetDefaultClient(dns01.NewClient(&dns01.Options{RecursiveNameservers: []string{resolver}}))
	checked := func(_ context.Context, _, _, _ string, _ dns01.PreCheckFunc) (bool, error) { return true, nil }
	return client.Challenge.SetDNS01Provider(s, dns01.WrapPreCheck(checked))
}

// describe words the CA's problems as Caddy does, so the daemon reads both in one way.
func describe(err error) string {
	var problem *acme.ProblemDetails
	var ofProvider providerError
	switch {
	case errors.As(err, &ofProvider):
		return "DNS provider: " + ofProvider.Error()
	case errors.As(err, &problem):
		return problem.Type + " - " + problem.Detail
	}
	return err.Error()
}

func say(message map[string]string) { _ = json.NewEncoder(os.Stdout).Encode(message) }

func main() {
	// A hook runs as the same user, and mustn't read the account's key from this process.
	_, _, _ = syscall.RawSyscall(syscall.SYS_PRCTL, syscall.PR_SET_DUMPABLE, 0, 0)
	log.SetDefault(slog.New(hookLogger{slog.DiscardHandler}))
	ctx := context.Background()
	input := json.NewDecoder(os.Stdin)
	var o order
	if len(os.Args) > 1 || input.Decode(&o) != nil {
		fmt.Fprintln(os.Stderr, "weft-acme is started by Weft's daemon: see `weft domain --help`")
		os.Exit(2)
	}
	s := &solver{proceed: make(chan struct{}, 1)}
	go func() {
		for input.Decode(&struct{}{}) == nil {
			s.proceed <- struct{}{}
		}
		// The daemon makes this process the leader of a group, which includes a hook that hangs.
		time.AfterFunc(cleanUpTime, func() { _ = syscall.Kill(-os.Getpid(), syscall.SIGKILL) })
		_ = s.CleanUp(ctx, "", "", "")
		os.Exit(1)
	}()
	if got, err := obtain(ctx, o, s); err != nil {
		say(map[string]string{"error": describe(err)})
	} else {
		say(map[string]string{"certificate": string(got.Certificate), "key": string(got.PrivateKey)})
	}
}
