package store

import (
	"context"
	"errors"
	"fmt"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// NoSpaceError means that etcd has reached its quota. It still reads, deletes and renews leases, but it writes no
// record and grants no lease.
type NoSpaceError struct {
	Endpoints string
	Revision  int64 // etcd's current revision, up to which it can be compacted
}

func (e *NoSpaceError) Error() string {
	return fmt.Sprintf("etcd at %s has raised the alarm NOSPACE", e.Endpoints)
}

// CheckWritable returns an error unless etcd would write the record under key now. A full etcd causes a
// [*NoSpaceError]. The check changes nothing, and adds no revision.
//
// etcd checks its quota and the user's rights for both branches of a transaction, so a write in the branch that is
// never taken is enough. Unlike a query for alarms, it needs no rights beyond weft's keys.
//
// Upstream: seen on etcd 3.4.23.
func (e *Etcd) CheckWritable(ctx context.Context, key string) error {
	_, err := e.call(ctx, func(ctx context.Context) error {
		_, err := e.client.Txn(ctx).Else(clientv3.OpPut(e.prefix+key, "")).Commit()
		return err
	})
	if !errors.Is(err, rpctypes.ErrNoSpace) {
		return err
	}
	_, revision, err := e.list(ctx, key)
	if err != nil {
		return err
	}
	return &NoSpaceError{Endpoints: e.at, Revision: revision}
}
