package netdev

import (
	"context"
	"fmt"

	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/datapath"
)

// Mutes keep a container off its LAN while another host runs its copy.
type Mutes struct{ *table }

// Mutes returns the manager of the mutes in the same table.
func (s *ReturnPaths) Mutes() *Mutes { return &Mutes{s.table} }

const (
	// muteTag starts the comment of each rule. It must change whenever the rules change.
	muteTag = "weft mute 1 "
	// muteChain follows the name of the container's link in the name of its chain.
	muteChain = ".mute"
	// beforeMarkers is the priority of a mute. No other chain may forward a frame past it.
	beforeMarkers = beforeServices - 100
)

type mute datapath.Mute

func (m mute) chain() string { return m.Name + muteChain }

func (m mute) tag() string { return muteTag + m.MAC.String() }

// group describes the chain of a mute.
func (m mute) group() chainGroup {
	// Chain LINK.mute sees the frames of a container whose copy runs on another host: as they enter its bridge, or as
	// they leave by the parent of its macvlan.
	chain := baseChain(m.chain(), m.Name, unix.NF_NETDEV_INGRESS, beforeMarkers)
	if m.Parent != "" {
		chain = baseChain(m.chain(), m.Parent, unix.NF_NETDEV_EGRESS, beforeMarkers)
	}
	return chainGroup{chains: []nfChain{chain}, rules: m.rules(), tag: m.tag()}
}

func (m mute) rules() (list ruleList) {
	// Leave the MAC address to the copy, so that the switch sends all traffic there.
	list.add(m.chain(), []any{load(frame, 6, 6, 0), is(expr.CmpOpEq, 0, m.MAC[:]...), &expr.Verdict{Kind: expr.VerdictDrop}})
	return list
}

// Ensure creates or repairs a mute. For a macvlan, that needs Linux 5.16.
func (s *Mutes) Ensure(ctx context.Context, m datapath.Mute) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.reconcileLocked(ctx, func(t *transaction) { t.ensureGroup(mute(m).group()) }); err != nil {
		return fmt.Errorf("keep the frames of %s off the LAN: %w", m.MAC, err)
	}
	return nil
}

// Prune removes the mutes that keep rejects, and the table if it is then empty.
func (s *Mutes) Prune(ctx context.Context, keep func(name string) bool) error {
	if err := s.pruneChains(ctx, muteChain, func(name string) (bool, error) { return keep(name), nil }); err != nil {
		return fmt.Errorf("let containers back on the LAN: %w", err)
	}
	return nil
}
