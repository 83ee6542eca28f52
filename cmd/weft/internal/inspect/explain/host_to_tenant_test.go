package explain

import (
	"strings"
	"testing"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/nettrace"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/engine"
)

func TestHostIsSentToPublishedPortOfTenant(t *testing.T) {
	for port, want := range map[uint16]string{80: "localhost:8081", 81: "docker port b", 82: "again with -p", 0: "docker port b"} {
		known := facts()
		f := Facts{From: Side{Kind: ThisHost, Name: "host", Addr: far}, To: known.To, Port: port, Networks: known.Networks}
		f.Networks[0].Egress = record.EgressEngine
		f.Networks[0].Options = map[string]string{"tenant": "red"}
		f.enginePorts = []engine.Port{{Proto: 6, Port: 80, HostPort: 8081, HostPortEnd: 8081}, {Proto: 6, Port: 81}}
		if a := Explain(f); a.Reachable || !strings.Contains(a.Why, "tenant red") || !strings.Contains(a.Do, want) {
			t.Errorf("port %d: %s; %s; want %q", port, a.Why, a.Do, want)
		}
	}
}

func TestDropInChainOfTenantsNamesThePolicy(t *testing.T) {
	f := facts()
	w := pathCheck{Facts: &f}
	for _, chain := range []string{"answer_into_twin", "answer_out_of_twin"} {
		if c := w.weftDropCause(nettrace.Seen{Chain: chain}); c.code != Policy {
			t.Errorf("%s: %s", chain, c.why)
		}
	}
}
