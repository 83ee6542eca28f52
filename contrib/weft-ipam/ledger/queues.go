package ledger

import (
	"slices"
	"sync"
)

// maxBatch is the maximum number of calls that are served together.
const maxBatch = 64

// queues lists the calls that wait for a lock, by network. The call that gets the lock serves the others too, so that
// the wait does not grow with each host. The zero value is ready to use.
type queues[T any] struct {
	mu        sync.Mutex
	byNetwork map[string][]*T
}

func (q *queues[T]) add(network string, call *T) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.byNetwork == nil {
		q.byNetwork = map[string][]*T{}
	}
	q.byNetwork[network] = append(q.byNetwork[network], call)
}

// remove withdraws a call, if it still waits.
func (q *queues[T]) remove(network string, call *T) { q.take(network, call, 1) }

// take removes and returns a call and the oldest others, at most limit in all. It returns nil if an earlier batch had
// the call.
func (q *queues[T]) take(network string, call *T, limit int) []*T {
	q.mu.Lock()
	defer q.mu.Unlock()
	i := slices.Index(q.byNetwork[network], call)
	if i < 0 {
		return nil
	}
	others := slices.Delete(q.byNetwork[network], i, i+1)
	count := min(len(others), limit-1)
	q.byNetwork[network] = others[count:]
	if count == len(others) {
		delete(q.byNetwork, network)
	}
	return append([]*T{call}, others[:count]...)
}
