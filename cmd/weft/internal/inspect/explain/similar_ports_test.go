package explain

import (
	"net/netip"
	"testing"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/nettrace"
)

func listener(proto, at string) nettrace.Listener {
	return nettrace.Listener{Proto: proto, At: netip.MustParseAddrPort(at)}
}

func TestSimilarPortIsBlamedOnlyIfItExplainsTheFailure(t *testing.T) {
	const unchanged = "nothing listens at port 5432 on this host"
	for name, c := range map[string]struct {
		proto, host  string // of the published port, which leads to port 5432 of b
		onHost, inB  nettrace.Listener
		want, advice string
	}{
		"without /udp":           {"udp", "0.0.0.0:5432", nettrace.Listener{}, listener("tcp", "0.0.0.0:5432"), "only for UDP", "weft publish b 5432:5432"},
		"no server for protocol": {"udp", "0.0.0.0:5432", nettrace.Listener{}, listener("udp", "0.0.0.0:5432"), unchanged, "start the program"},
		"swapped":                {"tcp", "0.0.0.0:80", nettrace.Listener{}, listener("tcp", "[::]:80"), "must come first", "weft publish b 5432:80"},
		"another number":         {"tcp", "0.0.0.0:5433", nettrace.Listener{}, listener("tcp", "[::]:5432"), unchanged, "use port 5433; otherwise"},
		"the host has a server":  {"tcp", "0.0.0.0:5433", listener("tcp", "127.0.0.1:5432"), listener("tcp", "[::]:5432"), "127.0.0.1:5432 only", "let the program"},
		"on loopback":            {"tcp", "127.0.0.1:5432", listener("tcp", "127.0.0.1:5432"), listener("tcp", "[::]:5432"), "only at 127.0.0.1", "connect to b:5432"},
	} {
		t.Run(name, func(t *testing.T) {
			f := facts()
			f.To.View.Listeners = []nettrace.Listener{c.inB}
			f.similar = &similarPort{proto: c.proto, host: netip.MustParseAddrPort(c.host), own: netip.AddrPortFrom(addr2, 5432), container: f.To}
			f.To = Side{Kind: ThisHost, Name: "host", Addr: far, View: nettrace.View{Listeners: []nettrace.Listener{c.onHost}}}
			f.Port, f.Outcome = 5432, nettrace.Refused
			a := Explain(f)
			wantText(t, a.Why, c.want)
			wantText(t, a.Do, c.advice)
		})
	}
}

func TestListenersAtOtherAddressesAreNotOffered(t *testing.T) {
	f := facts()
	f.Port, f.Outcome = 80, nettrace.Refused
	f.To.View.Listeners = []nettrace.Listener{listener("tcp", "10.9.0.3:80"), listener("tcp", "127.0.0.11:40000"), listener("tcp", "0.0.0.0:8080")}
	wantText(t, Explain(f).Do, "it listens only at port 8080 now")
}
