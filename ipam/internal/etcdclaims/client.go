package etcdclaims

import (
	"context"
	"errors"
	"sync"

	"github.com/weftnet/weft/internal/store"
)

// Store is the cluster's store. Put and Remove change exactly the given revision, or nothing.
type Store interface {
	List(ctx context.Context, prefix string) ([]store.Record, error)
	Get(ctx context.Context, key string) (store.Record, error)
	Put(ctx context.Context, r store.Record) (store.Record, error)
	Remove(ctx context.Context, r store.Record) error
}

// ErrNoCluster rejects requests for shared spaces on a host without a cluster, also for pools that
// were created when there was one.
var ErrNoCluster = errors.New("shared address spaces need etcd; run weft set STORE=etcd://host:2379 on every host")

// none is the store of a host without a cluster: every call fails.
type none struct{}

func (none) List(context.Context, string) ([]store.Record, error) { return nil, ErrNoCluster }
func (none) Get(context.Context, string) (store.Record, error)    { return store.Record{}, ErrNoCluster }
func (none) Put(context.Context, store.Record) (store.Record, error) {
	return store.Record{}, ErrNoCluster
}
func (none) Remove(context.Context, store.Record) error { return ErrNoCluster }

// Disk is the host's own store.
type Disk interface {
	List(ctx context.Context, prefix string) ([]store.Record, error)
	Delete(ctx context.Context, key string) error
	Write(ctx context.Context, b store.Batch) (rev uint64, err error)
}

// Client makes the claims of one host and tracks its unfinished writes.
type Client struct {
	ID, Name string // Name is the host name, for error messages
	store    Store
	disk     Disk

	mu sync.Mutex
	// doubt has the nonces of writes with an unknown outcome. Such a write may still be applied, even if it was
	// repeated successfully.
	doubt map[string]doubt
	owed  map[string]bool // keys that the disk lists for deletion
}

// NewClient returns a client without pending releases; see [Client.Load]. Without a cluster, s is nil.
func NewClient(id, name string, s Store, d Disk) *Client {
	if s == nil {
		s = none{}
	}
	return &Client{ID: id, Name: name, store: s, disk: d, doubt: map[string]doubt{}, owed: map[string]bool{}}
}
