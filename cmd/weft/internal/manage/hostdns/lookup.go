package hostdns

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/weftnet/weft/internal/resolver"
	"github.com/weftnet/weft/internal/supervise"
)

// CheckLookup looks up a name below a domain as the host's programs do. It returns an error unless weft's answer
// arrives. A written file proves nothing, so the name is a random one, which needs no container and passes no cache.
func (h Host) CheckLookup(ctx context.Context, domain string) error {
	server := resolver.HostAddress(h.Instance)
	deadline := time.Now().Add(startTime)
	for {
		name := resolver.NewProbeName(domain)
		out, err := getent(ctx, name)
		if errors.Is(err, exec.ErrNotFound) {
			return fmt.Errorf("look up a name below %s: %w", domain, err)
		}
		if slices.Contains(strings.Fields(out), server.Addr().String()) {
			return nil
		}
		err = queryServer(ctx, server, name)
		switch {
		case time.Now().Before(deadline):
		case err != nil:
			return fmt.Errorf("%s: weft does not answer at %s; let the firewall accept that on lo, and run weft doctor", domain, server)
		default:
			return fmt.Errorf("%s: weft answers, but this host's lookups do not reach it (getent hosts %s); %s", domain, name, h.remedy())
		}
		if !supervise.Sleep(ctx, pollInterval) {
			return ctx.Err()
		}
	}
}

// getent looks a name up through the C library, which follows nsswitch.conf as Go's own resolver cannot.
func getent(ctx context.Context, name string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, startTime)
	defer cancel()
	out, err := exec.CommandContext(ctx, "getent", "hosts", name).Output()
	return string(out), err
}

// queryServer asks weft's server itself for a probe name.
func queryServer(ctx context.Context, server netip.AddrPort, name string) error {
	list, err := resolver.LookupAt(ctx, server, name)
	if err == nil && !slices.Contains(list, server.Addr()) {
		return fmt.Errorf("%s has the addresses %v", name, list)
	}
	return err
}

// ServeProbeNames answers probe names in place of a plugin that does not listen yet, until stop is called.
func (h Host) ServeProbeNames(ctx context.Context) (stop func()) {
	server := resolver.HostAddress(h.Instance)
	config := resolver.Config{
		At:      server,
		Permits: netip.Addr.IsLoopback,
		Find: func(name string, _ netip.Addr) ([]netip.Addr, bool) {
			return []netip.Addr{server.Addr()}, resolver.IsProbeName(name)
		},
		Name: func(_, _ netip.Addr) (string, bool) { return "", false },
	}
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() { _ = resolver.Run(ctx, config) }) // if the plugin has taken the port meanwhile, it answers
	return func() {
		cancel()
		running.Wait()
	}
}

// remedy says what to check if the configured resolver does not pass lookups on.
func (h Host) remedy() string {
	const nss = `that the line "hosts:" of /etc/nsswitch.conf has dns`
	if _, err := os.Stat(h.file(dnsmasq)); err == nil {
		return "check that /etc/dnsmasq.conf has conf-dir=/etc/dnsmasq.d, and " + nss + ", with no resolve before it"
	}
	if _, err := os.Stat(h.file(networkManager)); err == nil {
		return "check journalctl -u NetworkManager, and " + nss + ", with no resolve before it"
	}
	return "check resolvectl status, and " + nss + " or resolve"
}
