package records

import (
	"context"
	"encoding/json"
	"fmt"
	"net/netip"
	"time"

	"go4.org/netipx"

	"github.com/weftnet/weft/internal/clock"
	"github.com/weftnet/weft/internal/store"
	"github.com/weftnet/weft/ipam/internal/allocator"
	"github.com/weftnet/weft/ipam/space"
)

// Store is this host's store.
type Store interface {
	List(ctx context.Context, prefix string) ([]store.Record, error)
	Each(ctx context.Context, prefix string, f func(store.Record) error) error
	Delete(ctx context.Context, key string) error
	DeletePrefix(ctx context.Context, prefix string) error
	Write(ctx context.Context, b store.Batch) (rev uint64, err error)
}

// Disk reads and writes the records in a store.
type Disk struct{ Store }

// Pool is the record of a pool.
type Pool struct {
	Version int
	SubPool netip.Prefix `json:",omitzero"`
	// More holds the ranges of further networks that share the pool.
	More []netip.Prefix `json:",omitempty"`
	// Ranges holds the ranges that are not prefixes. The other fields name each by the largest prefix in it.
	Ranges []netipx.IPRange `json:",omitempty"`
	// Gave holds the ranges whose networks set the options, if there are several networks.
	Gave []netip.Prefix `json:",omitempty"`
	// Gateways holds the gateways that the network of each range requested, if there are
	// several. Older records lack it: there, each network has all gateways.
	Gateways map[netip.Prefix][]netip.Addr `json:",omitzero"`
	// Options are the network's options. Reserved has the reservations added by command:
	// ADDRESS[,MAC] by name.
	Options  map[string]string `json:",omitempty"`
	Reserved map[string]string `json:",omitempty"`
	Created  time.Time
}

// Address is the record of an address.
type Address struct {
	Version int
	Kind    allocator.Kind
	Name    string `json:",omitempty"` // the name of the container that has the address, if known and the address is bound to it
	Created time.Time
}

// read decodes the record. It has a fast path, because a start decodes one record per address.
func (a *Address) read(r store.Record) error {
	a.Version = store.RecordVersion
	if store.Strings(r.Value, a.set) {
		return nil
	}
	*a = Address{}
	return store.Decode(r.Key, r.Value, a)
}

func (a *Address) set(field string, text []byte) bool {
	switch field {
	case "Kind":
		a.Kind = allocator.Kind(text)
	case "Name":
		a.Name = string(text)
	case "Created":
		return a.Created.UnmarshalText(text) == nil
	default:
		return false
	}
	return true
}

// name is the binding of a name to an address of a pool, whether a container of that name runs or
// not.
type name struct {
	Version  int
	Address  netip.Addr
	Released time.Time `json:",omitzero"` // when the address was released; zero while it is taken
}

// put writes a record, and the additional batch (beside) in the same transaction.
func (d Disk) put(ctx context.Context, key string, rec any, beside store.Batch) (uint64, error) {
	v, err := json.Marshal(rec)
	if err != nil {
		return 0, err
	}
	beside.Set = append([]store.Record{{Key: key, Value: v}}, beside.Set...)
	return d.Write(ctx, beside)
}

// PutPool writes the record of a pool.
func (d Disk) PutPool(ctx context.Context, k space.Pool, rec Pool, beside store.Batch) error {
	rec.Version, rec.Created = store.RecordVersion, clock.Now().UTC()
	_, err := d.put(ctx, poolKeys+k.String(), rec, beside)
	return err
}

// DeletePool deletes a pool with its addresses and names. The pool's own record goes first. A crash
// then leaves addresses without a pool, which Load deletes, rather than a pool that nobody will
// release again.
func (d Disk) DeletePool(ctx context.Context, k space.Pool) error {
	if err := d.Delete(ctx, poolKeys+k.String()); err != nil {
		return err
	}
	if err := d.DeletePrefix(ctx, under(addressKeys, k)); err != nil || k.Global() {
		return err
	}
	return d.DeletePrefix(ctx, under(nameKeys, k))
}

// PutAddress writes the record of an address, and returns its revision.
func (d Disk) PutAddress(ctx context.Context, k space.Pool, a netip.Addr, as allocator.Kind, name string, beside store.Batch) (uint64, error) {
	return d.put(ctx, AddressKey(k, a), Address{Version: store.RecordVersion, Kind: as, Name: name, Created: clock.Now().UTC()}, beside)
}

// DeleteAddress deletes the record of an address.
func (d Disk) DeleteAddress(ctx context.Context, k space.Pool, a netip.Addr, beside store.Batch) error {
	beside.Delete = append([]string{AddressKey(k, a)}, beside.Delete...)
	_, err := d.Write(ctx, beside)
	return err
}

// PutName writes the binding of a name, and returns its revision.
func (d Disk) PutName(ctx context.Context, k space.Pool, b allocator.Binding) (uint64, error) {
	return d.put(ctx, under(nameKeys, k)+b.Name, name{store.RecordVersion, b.Address, b.Released}, store.Batch{})
}

// DeleteName deletes the binding of a name.
func (d Disk) DeleteName(ctx context.Context, k space.Pool, name string) error {
	return d.Delete(ctx, under(nameKeys, k)+name)
}

// ULA returns this host's ULA prefix. If there is none yet, ULA stores and returns fresh.
func (d Disk) ULA(ctx context.Context, fresh netip.Prefix) (netip.Prefix, error) {
	have, err := d.List(ctx, ulaKey)
	if err != nil {
		return fresh, err
	}
	if len(have) == 0 {
		_, err := d.Write(ctx, store.Batch{Set: []store.Record{{Key: ulaKey, Value: []byte(fresh.String())}}})
		return fresh, err
	}
	ula, err := netip.ParsePrefix(string(have[0].Value))
	if err != nil {
		return ula, fmt.Errorf("record %s: %w", ulaKey, err)
	}
	return ula, nil
}
