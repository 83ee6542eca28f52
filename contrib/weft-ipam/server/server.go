// Package server serves weft's address server API over HTTP with a [Backend]. It checks the token and the form of each
// request, so a backend has only its own system to deal with.
package server

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"path"
	"regexp"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/weftnet/weft/internal/ipamapi"
)

const (
	maxRequest = 64 << 10 // the maximum size of a request body, in bytes
	maxText    = 255      // the maximum length of a name or an ID, in bytes
	// callTime limits a backend call. It is longer than weft waits, because an interrupted backend may leave its work
	// half done.
	callTime = 30 * time.Second
)

// Backend keeps the address plan; docs/address-server.yaml says what each call does. Take allocates an address, and
// GiveBack releases one. Calls may be concurrent, and a repeated call may arrive while the first is still running.
type Backend interface {
	Network(context.Context, ipamapi.Request) (ipamapi.Answer, error)
	Take(context.Context, ipamapi.Request) (ipamapi.Answer, error)
	Bind(context.Context, ipamapi.Request) (ipamapi.Answer, error)
	GiveBack(context.Context, ipamapi.Request) (ipamapi.Answer, error)
	List(context.Context, ipamapi.Request) (ipamapi.Answer, error)
	ReleaseNetwork(context.Context, ipamapi.Request) (ipamapi.Answer, error)
}

// Refusal is an error that repeating the call will not cure. weft shows it to the user who made the request. After any
// other error, weft treats the server as unreachable.
type Refusal string

func (r Refusal) Error() string { return string(r) }

// Refuse returns a [Refusal].
func Refuse(format string, a ...any) error { return Refusal(fmt.Sprintf(format, a...)) }

// Handler serves the calls below any path. token is what hosts must present; "" admits all.
func Handler(b Backend, token string, log logrus.FieldLogger) http.Handler {
	return AuthenticatedHandler(b, SharedToken(token), log)
}

// AuthenticatedHandler is like [Handler], but a token acts only for the hosts that authenticate returns for it.
func AuthenticatedHandler(b Backend, authenticate Authenticator, log logrus.FieldLogger) http.Handler {
	spares := &handovers{backend: b}
	calls := map[string]func(context.Context, ipamapi.Request) (ipamapi.Answer, error){
		ipamapi.Network: b.Network, ipamapi.Take: spares.take, ipamapi.Bind: b.Bind, ipamapi.Wanted: spares.poll,
		ipamapi.GiveBack: b.GiveBack, ipamapi.List: spares.list, ipamapi.ReleaseNetwork: b.ReleaseNetwork,
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		caller, err := authenticate(bearerToken(r))
		if err != nil {
			w.Header().Set("WWW-Authenticate", "Bearer")
			reply(w, http.StatusUnauthorized, ipamapi.Answer{Error: err.Error()})
			return
		}
		name := path.Base(r.URL.Path)
		if calls[name] == nil || r.Method != http.MethodPost {
			reply(w, http.StatusNotFound, ipamapi.Answer{Error: "no such call"})
			return
		}
		var q ipamapi.Request
		err = json.NewDecoder(http.MaxBytesReader(w, r.Body, maxRequest)).Decode(&q)
		if err == nil {
			err = check(name, q)
		}
		if err != nil {
			reply(w, http.StatusBadRequest, ipamapi.Answer{Error: err.Error()})
			return
		}
		if err := caller.authorize(&q); err != nil {
			log.WithError(err).WithField("from", r.RemoteAddr).Warnf("%s forbidden", name)
			reply(w, http.StatusForbidden, ipamapi.Answer{Error: err.Error()})
			return
		}
		q.IPv6 = q.IPv6 || q.Subnet.Addr().Is6()
		ctx, cancel := context.WithTimeout(context.WithoutCancel(r.Context()), callTime)
		defer cancel()
		a, err := calls[name](ctx, q)
		entry := log.WithFields(logrus.Fields{"host": q.HostName, "network": q.Network})
		switch {
		case errors.As(err, new(Refusal)):
			entry.WithError(err).Infof("%s refused", name)
			reply(w, http.StatusConflict, ipamapi.Answer{Error: err.Error(), Pending: errors.As(err, new(pendingError))})
		case err != nil:
			entry.WithError(err).Warnf("%s failed", name)
			reply(w, http.StatusBadGateway, ipamapi.Answer{Error: err.Error()})
		default:
			reply(w, http.StatusOK, a)
		}
	})
}

// word matches IDs and keys, which backends put into their records and queries.
var word = regexp.MustCompile(`^[A-Za-z0-9._-]{1,64}$`)

// check returns an error if a request lacks a field that its call needs, or has a malformed one.
func check(call string, q ipamapi.Request) error {
	keyed := call == ipamapi.Network || call == ipamapi.Take || call == ipamapi.ReleaseNetwork && q.Network == ""
	switch {
	case !word.MatchString(q.Host):
		return errors.New("host: want 1 to 64 letters, digits, dots, dashes or underscores")
	case (keyed || q.Key != "") && !word.MatchString(q.Key):
		return errors.New("key: want 1 to 64 letters, digits, dots, dashes or underscores")
	case q.Network == "" && call != ipamapi.Network && call != ipamapi.ReleaseNetwork:
		return errors.New("network is missing")
	case !q.Address.IsValid() && (call == ipamapi.Bind || call == ipamapi.GiveBack):
		return errors.New("address is missing")
	case max(len(q.Network), len(q.NetworkName), len(q.HostName), len(q.Endpoint), len(q.Name), len(q.MAC), len(q.OVSBridge)) > maxText:
		return fmt.Errorf("a name or an ID is longer than %d bytes", maxText)
	case q.Address.Zone() != "" || q.Address.Is4In6():
		return errors.New("address: want a plain IPv4 or IPv6 address")
	case q.Subnet != q.Subnet.Masked() || q.Subnet.Addr().Is4In6() || q.IPv6 && q.Subnet.Addr().Is4():
		return fmt.Errorf("subnet %s: want one of the requested family, without host bits", q.Subnet)
	case q.PrefixLength < 0 || q.PrefixLength > 128 || q.PrefixLength > 32 && !q.IPv6 && !q.Subnet.Addr().Is6():
		return fmt.Errorf("prefixLength %d: want at most 32, or 128 for IPv6", q.PrefixLength)
	}
	return nil
}

func reply(w http.ResponseWriter, status int, a ipamapi.Answer) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(a) // a write error is ignored: a host that gets no response repeats the call
}
