package driver

import (
	"maps"
	"net/netip"
	"slices"
	"time"

	wire "github.com/docker/go-plugins-helpers/network"

	"github.com/weftnet/weft/internal/handover"
	"github.com/weftnet/weft/internal/plugin"
)

// `weft network update` has the engine create a network with the options of an existing one. The engine's request does
// not differ from that for a new network, so the command announces its definition just before.

// optionSuccessor is in the Options of a CreateNetwork for a network that takes the place of an existing one.
const optionSuccessor = "weft.successor"

// successorTimeout limits how long an announcement waits for the engine's request.
const successorTimeout = 2 * time.Minute

// expectedSuccessor is an announced network.
type expectedSuccessor struct {
	handover.Successor
	deadline time.Time
}

// ExpectSuccessor makes the next network with this definition count as stored, so that it is not refused for anything
// that only new networks are refused for.
func (d *Driver) ExpectSuccessor(s handover.Successor) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.dropExpiredSuccessorsLocked()
	d.successors = append(d.successors, expectedSuccessor{s, d.now().Add(successorTimeout)})
}

// markIfSuccessor returns the request, with optionSuccessor if it was announced. That uses up the announcement.
func (d *Driver) markIfSuccessor(req wire.CreateNetworkRequest) wire.CreateNetworkRequest {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.dropExpiredSuccessorsLocked()
	i := slices.IndexFunc(d.successors, func(s expectedSuccessor) bool { return s.matches(req) })
	if i < 0 {
		return req
	}
	d.successors = slices.Delete(d.successors, i, i+1)
	return asSuccessor(req)
}

// The caller holds d.mu.
func (d *Driver) dropExpiredSuccessorsLocked() {
	d.successors = slices.DeleteFunc(d.successors, func(s expectedSuccessor) bool { return d.now().After(s.deadline) })
}

// matches reports whether a request has the announced options and subnets. The engine may add others from its defaults.
func (s expectedSuccessor) matches(req wire.CreateNetworkRequest) bool {
	generic, _ := req.Options[plugin.OptionGeneric].(map[string]any)
	for key, value := range s.Options {
		if generic[key] != value {
			return false
		}
	}
	pools := slices.Concat(req.IPv4Data, req.IPv6Data)
	isMissing := func(subnet netip.Prefix) bool {
		return !slices.ContainsFunc(pools, func(data *wire.IPAMData) bool { return data != nil && data.Pool == subnet.String() })
	}
	return !slices.ContainsFunc(s.Subnets, isMissing)
}

func asSuccessor(req wire.CreateNetworkRequest) wire.CreateNetworkRequest {
	options := map[string]any{optionSuccessor: true}
	maps.Copy(options, req.Options)
	req.Options = options
	return req
}

func isSuccessor(req wire.CreateNetworkRequest) bool {
	_, marked := req.Options[optionSuccessor]
	return marked
}
