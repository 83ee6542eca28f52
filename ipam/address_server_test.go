package ipam

import (
	"testing"
)

func TestServerLife(t *testing.T) {
	t.Parallel()
	s := newPlanned(t)
	h := s.lab("a", "")
	h.want("addr POOL -> 10.88.0.2/24", "addr POOL 10.88.0.20 -> 10.88.0.20/24", "addr POOL for web -> 10.88.0.3/24",
		"addr POOL 10.88.0.3 -> error: …in use…", "addr POOL 10.88.0.1 -> error: …is the gateway…",
		"addr POOL 10.88.0.200 -> error: …address server unix:site.sock refuses: address 10.88.0.200 is not free…",
		"gw POOL 10.88.0.9 -> error: …the address server has 10.88.0.1…", "gw POOL -> 10.88.0.1/24",
		"free POOL 10.88.0.3 -> ok", "addr POOL -> 10.88.0.4/24", "addr POOL for web -> 10.88.0.3/24",
		"pool local 10.88.0.0/24 server=unix:site.sock -> error: …in use…")
	h.after(0) // the second request must not release the network
	if got := s.of("a"); len(got) != 4+8 || h.state().Spare != 8 {
		t.Error("in use and spare:", got, h.state())
	}
	if got := h.bind("10.88.0.2", "e1", map[string]string{"groups": "web"}); got != "10.88.0.2-web" {
		t.Error(got)
	}
	h.want("pool local 6 server=unix:site.sock -> server=site.sock,fd90::/64", "addr server=site.sock,fd90::/64 -> fd90::2/64",
		"pool local 4 server=unix:site.sock server.prefix=27 -> server=site.sock,10.90.0.0/27")
	h.after(0)
	if got := s.of("a"); len(got) != 12+9+2 {
		t.Error("a small subnet has fewer spare addresses:", got)
	}
	h.want("unpool POOL -> ok", "unpool server=site.sock,fd90::/64 -> ok", "unpool server=site.sock,10.90.0.0/27 -> ok",
		"pool local 10.88.0.0/24 server=unix:site.sock -> POOL", "addr POOL -> 10.88.0.2/24")
	h.after(0) // the release of the old network came first
	if got := s.of("a"); len(got) != 1+8 {
		t.Error("after creating it again:", got)
	}
	h.want("unpool POOL -> ok")
	s.empty(h)
}

// empty checks that neither side has anything left after the loop's next round.
func (s *planned) empty(h served) {
	s.t.Helper()
	h.after(0)
	list, err := h.bolt.List(s.t.Context(), "ipam/server/")
	if p := s.plan(); err != nil || len(list) > 0 || s.of(h.name) != nil || len(p.Networks) != 1 || p.Networks[0].Hosts["id-"+h.name] != "" {
		s.t.Errorf("left: %d records, %d networks, addresses %v, hosts %v; %v", len(list), len(p.Networks), s.of(h.name), p.Networks[0].Hosts, err)
	}
}
