package survey

import (
	"context"
	"net"
	"net/netip"
	"time"
)

const (
	knockWait = time.Second
	mostKnock = 8 // hosts, so that a cluster that is switched off does not take long
)

// Knock tries to open a TCP connection to each address, at most to eight, and returns the errors. An
// address that accepts has none.
func Knock(ctx context.Context, to []netip.AddrPort) map[netip.AddrPort]error {
	got := map[netip.AddrPort]error{}
	for _, a := range to[:min(len(to), mostKnock)] {
		conn, err := (&net.Dialer{Timeout: knockWait}).DialContext(ctx, "tcp", a.String())
		if got[a] = err; err == nil {
			_ = conn.Close()
		}
	}
	return got
}
