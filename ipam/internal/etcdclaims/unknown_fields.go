package etcdclaims

import (
	"encoding/json"
	"fmt"
	"reflect"
)

// amend returns the JSON of v as the new value of a record. The parameter was is the record's previous value. Fields
// that a later release has added stay, at any depth, as long as the object that they belong to stays.
func amend(was []byte, v any) ([]byte, error) {
	next, err := json.Marshal(v)
	if err != nil || len(was) == 0 {
		return next, err
	}
	// Reading and writing the old value keeps only the fields that this release knows.
	same := reflect.New(reflect.TypeOf(v))
	if err := json.Unmarshal(was, same.Interface()); err != nil {
		return nil, fmt.Errorf("read the previous record: %w", err)
	}
	known, err := json.Marshal(same.Interface())
	if err != nil {
		return nil, err
	}
	return graft(was, known, next), nil
}

// graft returns the JSON value next, plus the unknown fields of the previous value: the fields that appear in the
// argument was but not in the argument known.
func graft(was, known, next json.RawMessage) json.RawMessage {
	var w, k, n map[string]json.RawMessage
	for _, x := range []struct {
		from json.RawMessage
		to   *map[string]json.RawMessage
	}{{was, &w}, {known, &k}, {next, &n}} {
		if json.Unmarshal(x.from, x.to) != nil || *x.to == nil {
			return next // only JSON objects have fields to preserve
		}
	}
	for name, v := range w {
		of, knows := k[name]
		now, stays := n[name]
		switch {
		case !knows:
			n[name] = v
		case stays:
			n[name] = graft(v, of, now)
		}
	}
	out, err := json.Marshal(n)
	if err != nil {
		return next
	}
	return out
}
