package engine

import (
	"context"
	"sync"
	"time"

	"github.com/weftnet/weft/internal/listing"
)

const (
	inventoryTTL  = 2 * time.Second        // inventoryTTL is the pause between two queries.
	inventoryWait = 500 * time.Millisecond // inventoryWait is how long after the start of a query callers wait for it.
)

// InventoryCache shares an engine's inventory among callers that must also work while the engine hangs. It queries
// only on demand, and has at most one query in progress. It is safe for concurrent use.
type InventoryCache struct {
	query func(context.Context) (listing.Inventory, error)

	mu      sync.Mutex
	last    listing.Inventory
	expires time.Time
	pending <-chan struct{} // pending is nil between queries. It is closed when callers should stop waiting.
}

// NewInventoryCache returns a cache of the networks and running containers of the engine behind a socket.
func NewInventoryCache(socket string) *InventoryCache {
	return &InventoryCache{query: func(ctx context.Context) (listing.Inventory, error) { return NewClient(socket).Inventory(ctx, false) }}
}

// NewNetworkNameCache is like NewInventoryCache, but its inventories have no containers, which take most of the time.
func NewNetworkNameCache(socket string) *InventoryCache {
	query := func(ctx context.Context) (listing.Inventory, error) {
		names, err := NewClient(socket).NetworkNames(ctx)
		return listing.Inventory{Networks: names}, err
	}
	return &InventoryCache{query: query}
}

// Get returns the current inventory. If the engine fails or is slow, it returns the previous one, which may be empty.
// The caller must not modify it.
func (c *InventoryCache) Get(ctx context.Context) listing.Inventory {
	if pending := c.refresh(context.WithoutCancel(ctx)); pending != nil {
		select {
		case <-pending:
		case <-ctx.Done():
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.last
}

// refresh starts a query if one is due, and returns c.pending. The client's own timeouts end the query.
func (c *InventoryCache) refresh(ctx context.Context) <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.pending != nil || time.Now().Before(c.expires) {
		return c.pending
	}
	wait, done := context.WithTimeout(ctx, inventoryWait)
	c.pending = wait.Done()
	go func() {
		defer done()
		c.store(c.query(ctx))
	}()
	return c.pending
}

// store records the result of a query.
func (c *InventoryCache) store(v listing.Inventory, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.pending = nil
	c.expires = time.Now().Add(inventoryTTL)
	if err == nil {
		c.last = v
	}
}
