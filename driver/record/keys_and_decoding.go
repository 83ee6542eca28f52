package record

import (
	"encoding/json"
	"fmt"

	"github.com/weftnet/weft/internal/store"
)

// These are the prefixes of the store keys of network and endpoint records.
const (
	NetworkPrefix  = "network/"
	EndpointPrefix = "endpoint/"
)

// NetworkKey is the key of a network's record.
func NetworkKey(id string) string { return NetworkPrefix + id }

// EndpointKey is the key of an endpoint's record.
func EndpointKey(network, id string) string { return EndpointPrefix + network + "/" + id }

// DecodeNetwork reads a network's record from the store.
func DecodeNetwork(r store.Record) (n Network, err error) {
	if err = store.Decode(r.Key, r.Value, &n); err == nil && NetworkKey(n.ID) != r.Key {
		err = fmt.Errorf("record %s is damaged: it is about network %q", r.Key, n.ID)
	}
	n.Options = n.Options.withDeniedRanges()
	return n, err
}

// DecodeEndpoint reads an endpoint's record from the store.
func DecodeEndpoint(r store.Record) (e Endpoint, err error) {
	saved := struct {
		*Endpoint
		Near json.RawMessage // a stored record may have this field, which is ignored
	}{Endpoint: &e}
	if err = store.Decode(r.Key, r.Value, &saved); err == nil && EndpointKey(e.Network, e.ID) != r.Key {
		err = fmt.Errorf("record %s is damaged: it is about endpoint %q of network %q", r.Key, e.ID, e.Network)
	}
	return e, err
}

// Equal compares records by their stored form.
func Equal(a, b any) bool {
	x, errX := json.Marshal(a)
	y, errY := json.Marshal(b)
	return errX == nil && errY == nil && string(x) == string(y)
}
