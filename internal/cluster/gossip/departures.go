package gossip

import (
	"bytes"
	"context"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/supervise"
)

// departurePrefix begins a request which says that a host is gone for good. The host's ID follows. The response repeats
// the request.
const departurePrefix = "departed "

const (
	// confirmTime is how long members have to confirm a departure, and confirmPause the pause after a failed attempt.
	confirmTime  = 4 * time.Second
	confirmPause = 200 * time.Millisecond
	// leaveTime limits memberlist's broadcast that this host leaves.
	leaveTime = time.Second
	// departureAge is how long a departure applies to a host that is still a member. After that, the host has stayed.
	departureAge = time.Minute
)

func isDeparture(request []byte) bool { return bytes.HasPrefix(request, []byte(departurePrefix)) }

// isDeparting reports whether the peer is to be dropped when it stops being a member.
func (p *peer) isDeparting() bool { return time.Since(p.departed) < departureAge }

// Leave has the members forget this host, and returns the names of those that have not confirmed it. The caller must
// then end Run.
func (g *Gossip) Leave(ctx context.Context) (unconfirmed []string) {
	members, _ := g.membersAndAbsent()
	unconfirmed = g.announceDeparture(ctx, g.id, members)
	g.stopping.Lock()
	defer g.stopping.Unlock()
	g.mu.Lock()
	list, ended := g.list, g.ended
	g.mu.Unlock()
	if list != nil && !ended {
		_ = list.Leave(leaveTime) // members that miss the broadcast notice the silence
	}
	return unconfirmed
}

// ForgetUnlisted forgets the absent hosts that are not listed, and has the listed members forget them too. Other members
// may belong to another swarm, about which the list says nothing.
func (g *Gossip) ForgetUnlisted(ctx context.Context, listed func(name string, addrs []netip.Addr) bool) error {
	members, absent := g.membersAndAbsent()
	maps.DeleteFunc(members, func(_ string, h knownHost) bool { return !listed(h.name, h.addrs) })
	for id, h := range absent {
		if listed(h.name, h.addrs) {
			continue
		}
		if err := g.remove(ctx, id); err != nil {
			return err
		}
		g.log.Infof("host %s is no longer a node of the swarm", h.name)
		g.announceDeparture(ctx, id, members) // a member that misses this drops the host after the grace time
	}
	return nil
}

// membersAndAbsent returns the known hosts that are members, and the others, by ID.
func (g *Gossip) membersAndAbsent() (members, absent map[string]knownHost) {
	g.mu.Lock()
	defer g.mu.Unlock()
	members, absent = map[string]knownHost{}, map[string]knownHost{}
	for id, h := range g.knownHosts() {
		if g.isMember(id) {
			members[id] = h
		} else {
			absent[id] = h
		}
	}
	return members, absent
}

// announceDeparture tells members that a host is gone, and returns the names of those that have not confirmed it.
func (g *Gossip) announceDeparture(ctx context.Context, gone string, members map[string]knownHost) (unconfirmed []string) {
	ctx, cancel := context.WithTimeout(ctx, confirmTime)
	defer cancel()
	var mu sync.Mutex
	var all sync.WaitGroup
	for id, h := range members {
		all.Go(func() {
			for ctx.Err() == nil {
				if _, err := g.Question(ctx, id, []byte(departurePrefix+gone)); err == nil {
					return
				}
				supervise.Sleep(ctx, confirmPause)
			}
			mu.Lock()
			defer mu.Unlock()
			unconfirmed = append(unconfirmed, h.name)
		})
	}
	all.Wait()
	slices.Sort(unconfirmed)
	return unconfirmed
}

// handleDeparture forgets the host that a request names, and returns the response. A member stays until it is silent.
func (g *Gossip) handleDeparture(ctx context.Context, request []byte) []byte {
	id := string(request[len(departurePrefix):])
	if !cluster.IsID(id) {
		return nil
	}
	g.mu.Lock()
	if p := g.peers[id]; p != nil {
		p.departed = time.Now()
	}
	g.mu.Unlock()
	if err := g.remove(ctx, id); err != nil {
		g.logSaveError(ctx, err)
		return nil
	}
	return request
}
