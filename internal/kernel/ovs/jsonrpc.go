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

var errUnreachable = errors.New("no response from Open vSwitch")

type (
	object = map[string]any
	list   = []any
)

// result is the result of one OVSDB operation (RFC 7047, section 5.2), with all columns that weft reads from any table.
type result struct {
	Error, Details string
	Rows           []struct {
		UUID        [2]string `json:"_uuid"`
		Name        string
		Datapath    string `json:"datapath_type"`
		Ports       set[[2]string]
		Tag, Trunks set[int]
		IDs         set[[2]string] `json:"external_ids"`
	}
}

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

// transact runs a transaction on a new connection, so that a restart of the server needs no special handling.
func (s *Switch) transact(ctx context.Context, limit time.Duration, ops ...any) ([]result, error) {
	c, err := (&net.Dialer{Timeout: limit}).DialContext(ctx, "unix", s.Socket)
	if err != nil {
		return nil, fmt.Errorf(`%w (%w); start it; if it does not run as root, as on RHEL, start the relay in docs/integrations.md, Open vSwitch; `+
			`otherwise let it listen for weft: `+
			`ovs-vsctl -- --id=@m create manager target=\"punix:%s\" -- add open . manager_options @m`, errUnreachable, errors.Unwrap(err), s.OnHost)
	}
	defer func() { _ = c.Close() }()
	_ = c.SetDeadline(time.Now().Add(limit)) // SetDeadline fails only on a closed connection
	return call(c, ops)
}

// call sends a transaction and reads a response of at most 32 MiB. Meanwhile, it replies to the server's echo requests.
func call(c io.ReadWriter, ops list) ([]result, error) {
	in, out := json.NewDecoder(io.LimitReader(c, 32<<20)), json.NewEncoder(c)
	err := out.Encode(object{"id": 1, "method": "transact", "params": append(list{"Open_vSwitch"}, ops...)})
	for err == nil {
		var m struct {
			Method, ID, Params, Error json.RawMessage
			Result                    []result
		}
		switch err = in.Decode(&m); {
		case err != nil:
		case string(m.Method) == `"echo"`:
			err = out.Encode(object{"id": m.ID, "result": m.Params, "error": nil})
		case len(m.Result) < len(ops):
			err = fmt.Errorf("too few results: %.200q", m.Error)
		default:
			for _, r := range m.Result {
				if r.Error != "" {
					return m.Result, fmt.Errorf("ovsdb-server refuses: %.100q: %.300q", r.Error, r.Details)
				}
			}
			return m.Result, nil
		}
	}
	return nil, fmt.Errorf("%w (%w); check ovsdb-server", errUnreachable, err)
}
