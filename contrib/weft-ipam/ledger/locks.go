package ledger

import (
	"context"
	"fmt"
	"sync"
)

// lock is a mutex whose waiters give up when their context ends.
type lock chan struct{}

func (k lock) do(ctx context.Context, f func() error) error {
	select {
	case k <- struct{}{}:
		defer func() { <-k }()
		return f()
	case <-ctx.Done():
		return fmt.Errorf("wait for earlier calls: %w", ctx.Err())
	}
}

// locks has a lock for each key that is in use. The zero value is ready to use.
type locks struct {
	mu    sync.Mutex
	byKey map[string]*countedLock
}

type countedLock struct {
	lock
	users int // the holder and the waiters
}

func (s *locks) do(ctx context.Context, key string, f func() error) error {
	k := s.count(key, 1)
	defer s.count(key, -1)
	return k.do(ctx, f)
}

// count changes the number of users of a key's lock, and returns the lock.
func (s *locks) count(key string, change int) lock {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.byKey == nil {
		s.byKey = map[string]*countedLock{}
	}
	if s.byKey[key] == nil {
		s.byKey[key] = &countedLock{lock: make(lock, 1)}
	}
	k := s.byKey[key]
	k.users += change
	if k.users == 0 {
		delete(s.byKey, key)
	}
	return k.lock
}
