//go:build e2e

package bystander

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
)

// Failure is the value of a fact whose command has failed.
const Failure = "fails"

// hostScripts print the facts that the host itself sees, by subject.
var hostScripts = map[string]string{
	// Temporary IPv6 addresses are replaced when the manager restarts.
	"address":            `ip -oneline address | grep -v temporary | awk '{print $2, $4}'`,
	"SLAAC":              "ip -6 address show dev eth0 scope global -tentative | grep -q inet6; echo works",
	"IPv4 default route": "ip -4 route show default | grep .",
	"IPv6 default route": "ip -6 route show default | grep .",
	"internet":           "ping -c 1 -W 2 " + harness.Internet4 + " >/dev/null; echo works",
	"resolv.conf":        "grep -v '^#' /etc/resolv.conf",
	"resolver":           "RES_OPTIONS='timeout:2 attempts:1' getent ahostsv4 router.lan | grep STREAM",
	"sysctl":             `sysctl --all --pattern '^net\.ipv[46]\.conf\.(all|default|eth0)\.(forwarding|accept_r|proxy_|arp_|rp_filter|route_localnet)'`,
}

// volatile matches the attributes of a route that change by themselves.
var volatile = regexp.MustCompile(`(expires|nhid) \S+`)

var dottedQuad = regexp.MustCompile(`\d+(\.\d+){3}`)

// State returns the present facts, as "subject: value". neighbor is another host, which looks up this one's names.
func (o *Observer) State(tb testing.TB, neighbor *harness.ManagedHost) []string {
	tb.Helper()
	var facts []string
	for subject, script := range hostScripts {
		facts = append(facts, scriptFacts(o.host, subject, script)...)
	}
	for subject, domain := range map[string]string{"name at the router": ".lan", "name in mDNS": ".local"} {
		facts = append(facts, scriptFacts(neighbor, subject, "getent ahostsv4 "+o.host.Name+domain+" | grep STREAM")...)
	}
	facts = append(facts, scriptFacts(o.host, "wait-online", "("+o.host.Manager.WaitOnline+") >/dev/null; echo works")...)
	facts = append(facts, "mDNS response: "+o.queryMDNS(tb))
	for address, mac := range o.lan.Router.Leases(tb) {
		facts = append(facts, "lease of "+o.owner(address)+": "+address+" "+mac)
	}
	slices.Sort(facts)
	return facts
}

// queryMDNS returns the address in the first response for the host's name. The neighbor's cache would hide a silent host.
func (o *Observer) queryMDNS(tb testing.TB) string {
	tb.Helper()
	name := o.host.Name + ".local."
	response := o.lan.Client.Net(tb, harness.Suite.Probe, "mdns", "-legacy", "-wait", "3s", o.lan.Card, name, "A", name)
	return cmp.Or(dottedQuad.FindString(response), Failure)
}

// scriptFacts returns a fact for each line that a script prints.
func scriptFacts(h *harness.ManagedHost, subject, script string) (facts []string) {
	out, err := h.Run(script)
	if err != nil {
		out = Failure
	}
	for line := range strings.Lines(volatile.ReplaceAllString(out, "")) {
		facts = append(facts, subject+": "+strings.Join(strings.Fields(line), " "))
	}
	return facts
}
