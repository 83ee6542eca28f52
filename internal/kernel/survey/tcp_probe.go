package survey

import (
	"context"
	"net"
	"net/netip"
	"time"
)

const (
	knockWait = time.Second
	maxKnocks = 8 // hosts, so that a cluster that is switched off does not take long
)

// ProbeTCP opens a TCP connection to each of the first eight addresses, and returns the result for each: nil if it
// accepted.
func ProbeTCP(ctx context.Context, to []netip.AddrPort) map[netip.AddrPort]error {
	got := map[netip.AddrPort]error{}
	for _, a := range to[:min(len(to), maxKnocks)] {
		conn, err := (&net.Dialer{Timeout: knockWait}).DialContext(ctx, "tcp", a.String())
		if got[a] = err; err == nil {
			_ = conn.Close()
		}
	}
	return got
}
