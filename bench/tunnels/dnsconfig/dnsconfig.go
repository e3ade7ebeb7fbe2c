// Package dnsconfig stands in for the module with which nebula changes the DNS settings of macOS and Windows. It does nothing.
// Not every Go proxy has the real module, and no packet passes through it.
package dnsconfig

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
)

var ErrConfigurationDeclined = errors.New("this build has no DNS settings")
var ErrInterfaceRequired = errors.New("no interface")

type BackendKind int

const BackendAuto BackendKind = 0

type Options struct {
	Identity      string
	InterfaceName string
	Logger        *slog.Logger
	ForceBackend  BackendKind
}

type Config struct {
	Nameservers   []netip.Addr
	SearchDomains []string
	MatchDomains  []string
}

func (Config) Validate() error { return nil }
func (Config) IsSplit() bool   { return false }

func ValidateIdentity(string) error { return nil }

type Manager struct{}

func New(context.Context, Options) (*Manager, error) { return &Manager{}, nil }

func (*Manager) Set(Config) error { return ErrConfigurationDeclined }
func (*Manager) Clear() error     { return nil }
func (*Manager) Close() error     { return nil }
