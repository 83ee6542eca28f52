package explain

import (
	"net/netip"
	"strings"
	"testing"
)

func TestReceiverWithoutNetworkIsTheCulprit(t *testing.T) {
	for service, want := range map[bool]string{false: "docker network connect NETWORK b", true: "docker compose up -d --force-recreate"} {
		f := facts()
		f.Outcome = Facts{}.Outcome
		f.From.Addr = netip.Addr{}
		f.To = Side{Kind: Container, Name: "b", State: "running", detachedService: service}
		if a := Explain(f); a.Culprit != "b" || !strings.Contains(a.Do, want) {
			t.Errorf("got %q: %s, %s; want b and %s", a.Culprit, a.Why, a.Do, want)
		}
	}
}
