package ledger

import (
	"context"
	"slices"
)

// join is a call that adds a user to a created network. The plan's lock guards its result.
type join struct {
	user   string
	joined bool
	err    error
}

// addUser records a user of a created network, together with all that wait for the same. joined is false if the network
// was deleted meanwhile.
func (l *Ledger) addUser(ctx context.Context, n Network, user string) (joined bool, err error) {
	own := &join{user: user}
	l.joins.add(n.Ref, own)
	defer l.joins.remove(n.Ref, own)
	err = l.plan.do(ctx, func() error {
		if batch := l.joins.take(n.Ref, own, maxBatch); batch != nil {
			l.joinAll(ctx, n, batch)
		}
		joined = own.joined
		return own.err
	})
	return joined, err
}

// joinAll writes the users of a batch in one request; the plan's lock is held.
func (l *Ledger) joinAll(ctx context.Context, n Network, batch []*join) {
	var exists bool
	err := l.withNetwork(ctx, n.id(), nil, func(current Network) error {
		exists = current.Ref == n.Ref
		before := len(current.Users)
		for _, j := range batch {
			if !slices.Contains(current.Users, j.user) {
				current.Users = append(current.Users, j.user)
			}
		}
		if !exists || len(current.Users) == before {
			return nil
		}
		return l.system.SetUsers(ctx, current)
	})
	for _, j := range batch {
		j.joined, j.err = exists, err
	}
}
