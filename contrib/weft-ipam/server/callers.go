package server

import (
	"crypto/sha256"
	"crypto/subtle"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/weftnet/weft/internal/ipamapi"
)

// ErrUnknownToken means that a bearer token belongs to nobody.
var ErrUnknownToken = errors.New("the token is missing or wrong")

// Caller is the owner of a bearer token. The zero value acts for no host.
type Caller struct {
	AnyHost bool     // the token is shared, so each host states its own ID and name
	Name    string   // the host's name, which replaces the one in its requests
	IDs     []string // the host's IDs, one for each instance of the plugin
}

// Authenticator returns the owner of a bearer token, or [ErrUnknownToken]. Its errors are sent to the client.
type Authenticator func(token string) (Caller, error)

// SharedToken lets one token act for every host; "" admits all clients.
func SharedToken(shared string) Authenticator {
	want := sha256.Sum256([]byte(shared))
	return func(token string) (Caller, error) {
		got := sha256.Sum256([]byte(token))
		if shared != "" && subtle.ConstantTimeCompare(got[:], want[:]) != 1 {
			return Caller{}, ErrUnknownToken
		}
		return Caller{AnyHost: true}, nil
	}
}

func bearerToken(r *http.Request) string {
	token, ok := strings.CutPrefix(r.Header.Get("Authorization"), "Bearer ")
	if !ok {
		return ""
	}
	return token
}

// authorize rejects a request for another host. It also sets the host's name, because Neutron binds ports by that name.
func (c Caller) authorize(q *ipamapi.Request) error {
	if c.AnyHost {
		return nil
	}
	if !slices.Contains(c.IDs, q.Host) {
		return fmt.Errorf("the token of %s does not act for host ID %s; use this host's own token or, if this is that host, "+
			"add the ID to its line in the server's --host-tokens file", c.Name, q.Host)
	}
	q.HostName = c.Name
	return nil
}
