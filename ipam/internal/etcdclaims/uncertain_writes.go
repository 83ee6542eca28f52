package etcdclaims

import (
	"errors"
	"fmt"
	"maps"
	"time"

	"github.com/weftnet/weft/internal/store"
)

// pauseTime is the wait before a write with an unknown outcome is repeated.
const pauseTime = 100 * time.Millisecond

// doubtTime is how long a write with an unknown outcome may still be applied. Linux retransmits on a broken connection
// for about 15 minutes (tcp_retries2).
const doubtTime = time.Hour

// doubt is a write with an unknown outcome. rev is the revision at which its repetition
// has succeeded, or 0.
type doubt struct {
	rev uint64
	at  time.Time
}

func uncertain(err error) error {
	if errors.Is(err, store.ErrUncertain) {
		return err
	}
	return fmt.Errorf("%w: %w", store.ErrUncertain, err)
}

func (cl *Client) doubts(nonce string) {
	if nonce == "" {
		return
	}
	cl.mu.Lock()
	defer cl.mu.Unlock()
	now := time.Now()
	maps.DeleteFunc(cl.doubt, func(_ string, d doubt) bool { return now.Sub(d.at) > doubtTime })
	cl.doubt[nonce] = doubt{at: now}
}

// succeeded records the revision at which a write was applied, if its outcome was unknown before.
func (cl *Client) succeeded(nonce string, rev uint64) {
	cl.mu.Lock()
	defer cl.mu.Unlock()
	if d, ok := cl.doubt[nonce]; ok {
		d.rev = rev
		cl.doubt[nonce] = d
	}
}

// Doubted reports whether a nonce belongs to a write whose outcome was unknown.
func (cl *Client) Doubted(nonce string) bool {
	cl.mu.Lock()
	defer cl.mu.Unlock()
	_, ok := cl.doubt[nonce]
	return ok
}

// late reports whether a claim comes from a write that was applied without this host's knowledge. A late event about a
// claim that the host already knows does not count.
func (cl *Client) late(h Held) bool {
	cl.mu.Lock()
	defer cl.mu.Unlock()
	known, ok := cl.doubt[h.Nonce]
	return ok && h.Rev > known.rev
}
