package etcdclaims

import (
	"cmp"
	"encoding/json"
	"strings"
	"time"

	"github.com/weftnet/weft/internal/store"
	"github.com/weftnet/weft/ipam/internal/allocator"
)

// Claim records which host holds an address. If the address is bound to a container's name, Owner is that name.
// When the container is gone, the claim stays without a host, as allocator.Bound and with the time of the release.
type Claim struct {
	Version    int
	Kind       allocator.Kind
	Host, Name string
	Owner      string `json:",omitempty"`
	Nonce      string
	Created    time.Time
	Released   time.Time `json:",omitzero"`
}

// Held is a claim as read from the store.
type Held struct {
	Claim
	Rev uint64
}

// HeldError rejects a request for an address that another host holds.
type HeldError struct{ Held }

func (e *HeldError) Error() string {
	if e.Kind == allocator.Gateway {
		return "is the gateway"
	}
	if e.Kind == allocator.Bound {
		return "is kept for " + e.Owner
	}
	if e.Kind == allocator.Auxiliary {
		return "is an --aux-address of host " + cmp.Or(e.Name, e.Host)
	}
	return "is held by host " + cmp.Or(e.Name, e.Host)
}

// Is lets the error match store.ErrExists.
func (e *HeldError) Is(target error) bool { return target == store.ErrExists }

// Decode reads a claim. An unreadable or invalid claim has no known holder, but its address is
// taken.
func Decode(r store.Record) Held {
	var c Claim
	if json.Unmarshal(r.Value, &c) != nil || !c.valid() {
		c = Claim{Version: store.RecordVersion, Name: "?"}
	}
	return Held{c, r.Rev}
}

// valid reports whether a host could have written the claim.
func (c Claim) valid() bool {
	text := c.Host + c.Name + c.Owner
	switch {
	case c.Version != store.RecordVersion, len(text) > maxText, strings.ContainsFunc(text, unprintable):
		return false
	case c.Owner != "" && allocator.CheckName(c.Owner) != nil && !allocator.IsNumber(c.Owner):
		return false
	case c.Kind == allocator.Bound:
		return c.Owner != ""
	}
	return c.Host != ""
}
