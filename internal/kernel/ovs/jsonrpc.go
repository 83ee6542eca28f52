package ovs

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"time"
)

const (
	callTime  = 3 * time.Second // limits a transaction
	maxAnswer = 32 << 20        // bytes; a port takes some 600
)

// errAway is wrapped if ovsdb-server gave no answer.
var errAway = errors.New("no answer from Open vSwitch")

type (
	object = map[string]any
	list   = []any
)

// result is that of one operation (RFC 7047, section 5.2).
type result struct {
	Rows           []row
	Error, Details string
}

// row has the columns that weft reads, of any table.
type row struct {
	UUID     set[uuid] `json:"_uuid"`
	Name     string
	Datapath string `json:"datapath_type"`
	Ports    set[uuid]
	QoS      set[uuid]
	Tag      set[int]
	Trunks   set[int]
	IDs      set[[2]string] `json:"external_ids"`
}

// uuid is the word "uuid" and a row's identifier.
type uuid [2]string

// set is the value of a column: a set, a map as a set of pairs, or one bare element (section 5.1).
type set[T any] []T

func (s *set[T]) UnmarshalJSON(b []byte) error {
	var pair [2]json.RawMessage
	if json.Unmarshal(b, &pair) == nil && (string(pair[0]) == `"set"` || string(pair[0]) == `"map"`) {
		return json.Unmarshal(pair[1], (*[]T)(s))
	}
	*s = make(set[T], 1)
	return json.Unmarshal(b, &(*s)[0])
}

// transact runs one transaction on a connection of its own, so that a restart of the server needs no care. It returns
// a result for each operation, and one more if the commit failed.
func (s *Switch) transact(ctx context.Context, ops ...any) ([]result, error) {
	ctx, cancel := context.WithTimeout(ctx, callTime)
	defer cancel()
	c, err := new(net.Dialer).DialContext(ctx, "unix", s.Socket)
	if err != nil {
		return nil, fmt.Errorf("%w (%w); start it, and let it listen for weft: ovs-vsctl set-manager punix:%s", errAway, errors.Unwrap(err), s.OnHost)
	}
	defer func() { _ = c.Close() }()
	defer context.AfterFunc(ctx, func() { _ = c.SetDeadline(time.Unix(1, 0)) })()
	results, err := call(c, ops)
	if err != nil {
		return nil, fmt.Errorf("%w (%w); check ovsdb-server", errAway, err)
	}
	return results, nil
}

// call sends a transaction and reads its answer. Meanwhile, it answers the server's echo requests.
func call(c io.ReadWriter, ops list) ([]result, error) {
	in, out := json.NewDecoder(io.LimitReader(c, maxAnswer)), json.NewEncoder(c)
	err := out.Encode(object{"id": 1, "method": "transact", "params": append(list{"Open_vSwitch"}, ops...)})
	for err == nil {
		var m struct {
			Method            string
			ID, Params, Error json.RawMessage
			Result            []result
		}
		switch err = in.Decode(&m); {
		case err != nil:
		case m.Method == "echo":
			err = out.Encode(object{"id": m.ID, "result": m.Params, "error": nil})
		case len(m.Result) < len(ops):
			err = fmt.Errorf("%d results of %d operations: %.200q", len(m.Result), len(ops), m.Error)
		default:
			return m.Result, nil
		}
	}
	return nil, err
}
