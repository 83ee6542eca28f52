package space

import (
	"fmt"
	"math/big"
	"net/netip"
	"strings"

	"go4.org/netipx"

	"github.com/weftnet/weft/ipam/internal/allocator"
)

// ID is a pool with the range from which addresses are chosen.
type ID struct {
	Pool
	Sub netip.Prefix // the range; zero means the whole pool
	// Range is set only if the range is not a prefix. Sub is then the largest prefix in it, which distinguishes the
	// network from others in the pool. See [Pool.WithRange].
	Range netipx.IPRange
}

// String returns the form that the engine stores: space,pool or space,pool,range.
func (id ID) String() string {
	if id.Sub.IsValid() {
		return id.Pool.String() + "," + id.RangeText()
	}
	return id.Pool.String()
}

// Parse accepts exactly what [ID.String] returns.
func Parse(s string) (ID, error) {
	f := strings.Split(s, ",")
	var id ID
	var err error
	if len(f) == 2 || len(f) == 3 {
		id.Space = f[0]
		id.Prefix, err = netip.ParsePrefix(f[1])
		if err == nil && len(f) == 3 {
			id, err = id.parseRange(f[2])
		}
		if err == nil {
			err = id.Validate()
		}
	}
	if err != nil {
		return ID{}, fmt.Errorf("pool ID %q: %w", s, err)
	}
	if id.String() != s || len(f) < 2 {
		return ID{}, fmt.Errorf("pool ID %q: not a weft pool ID; want space,pool or space,pool,range", s)
	}
	return id, nil
}

// Validate returns an error if there can be no such pool.
func (id ID) Validate() error {
	if id.Shared() || id.Divided() || id.Served() || strings.HasPrefix(id.Space, tenantLocal) {
		_, name, _ := strings.Cut(id.Space, "=")
		if err := CheckName(name); err != nil {
			return err
		}
	} else if link := id.DHCP(); link != "" {
		if err := CheckLink(link); err != nil {
			return err
		}
	} else if err := CheckDefault(id.Space); err != nil {
		return err
	}
	return id.checkRange()
}

// Auto returns the first and last address that may be chosen automatically.
func (id ID) Auto() (first, last netip.Addr) {
	if !id.Range.IsValid() {
		return allocator.Range(id.Prefix, id.Sub)
	}
	first, last = id.Usable()
	if first.Less(id.Range.From()) {
		first = id.Range.From()
	}
	if id.Range.To().Less(last) {
		last = id.Range.To()
	}
	return first, last
}

// AutoSize returns the number of addresses that may be chosen automatically.
func (id ID) AutoSize() *big.Int { return count(id.Auto()) }
