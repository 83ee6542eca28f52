package storedpolicy

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/remedy"
)

// This file decides whom the policy of a removed network without policy_name refuses. Names, options and subnets get
// reused, so they are a reason to stop and ask, and never to apply a policy.

// Network is an existing network.
type Network struct {
	record.Network
	Scope  string         // the tenant and the LAN's interface
	Chosen []netip.Prefix // the subnets that the user chose, as far as the IPAM shows that
	// OtherIPAM is set if a subnet in Chosen may still be from the automatic pools of another IPAM than weft's.
	OtherIPAM bool
}

// Origin is what Docker tells a command about a network, and not a plugin.
type Origin struct {
	// HandMade is set if Compose has not created the network.
	HandMade bool `json:",omitempty"`
	// Containers has the names of those containers of the Compose project that do not begin with the project's.
	Containers []string `json:",omitempty"`
}

// unnamed has what hints at the successor of a network without policy_name.
type unnamed struct {
	Project string `json:",omitempty"` // the Compose project, if it is known
	Origin
	Place place
	// Successors has the IDs of the networks that were created while this one was gone, or may have been. No other
	// network is ever concerned.
	Successors []string `json:",omitempty"`
}

// place describes a network for the case that Docker sends no names of containers.
type place struct {
	Options string         `json:",omitempty"` // a digest of all options but the policy
	Scope   string         `json:",omitempty"`
	Subnets []netip.Prefix `json:",omitempty"` // only those that the user chose
}

func (n Network) place() place {
	p := place{Options: n.optionsDigest(n.Chosen), Scope: n.Scope, Subnets: n.Chosen}
	if n.OtherIPAM { // The successor may get another subnet.
		p.Options = n.optionsDigest(nil)
	}
	return p
}

// optionsDigest is stored, so what it covers must not change.
func (n Network) optionsDigest(subnets []netip.Prefix) string {
	options := n.Options
	options.Policy = policy.Policy{}
	options.NoAntispoof = false // A command can change it.
	// Records have the same values, so they can be encoded.
	text, _ := json.Marshal([]any{n.Mode, n.Internal, n.Scope, len(n.Subnets), subnets, options})
	sum := sha256.Sum256(text)
	return hex.EncodeToString(sum[:8])
}

func (p place) hasSubnetOf(n Network) bool {
	return p.Scope == n.Scope && slices.ContainsFunc(n.Chosen, func(subnet netip.Prefix) bool { return slices.Contains(p.Subnets, subnet) })
}

func (p place) hasOptionsOf(n Network) bool {
	return p.Options == n.place().Options || p.Options == n.optionsDigest(n.Chosen)
}

// mayRefuse reports whether the entry is of a kind of network that comes back by itself.
func (e entry) mayRefuse() bool { return e.Unnamed != nil && (e.VNI != 0 || !e.Unnamed.HandMade) }

func (e entry) closesSomething() bool {
	p, err := policy.Parse(e.Policy)
	return err != nil || !p.Zero()
}

// inUse returns the entry of a network without policy_name that Docker is known to have.
func (e entry) inUse() entry {
	e.Removed = time.Time{}
	return e.withSuccessors(nil)
}

func (e entry) withSuccessors(ids []string) entry {
	e.Unnamed = new(*e.Unnamed)
	e.Unnamed.Successors = ids
	return e
}

// Networks answers questions about the other networks of the host.
type Networks interface {
	// Has reports whether the plugin has a network.
	Has(id string) bool
	// IsInDocker reports whether Docker is sure to have it too.
	IsInDocker(ctx context.Context, id string) bool
}

// NoteNewNetwork records that a network may be the successor of those that are gone.
func (t *Table) NoteNewNetwork(ctx context.Context, n record.Network, others Networks) error {
	if n.Options.PolicyName != "" {
		return nil
	}
	t.writing.Lock()
	defer t.writing.Unlock()
	for _, x := range t.matching(func(x named) bool { return x.mayRefuse() && x.VNI == n.Options.VNI && x.Network != n.ID }) {
		if !x.closesSomething() || others.IsInDocker(ctx, x.Network) {
			continue
		}
		if x.Removed.IsZero() {
			x.Removed = t.now().UTC()
		}
		existing := slices.DeleteFunc(slices.Clone(x.Unnamed.Successors), func(id string) bool { return !others.Has(id) })
		if err := t.saveLocked(ctx, x.name, x.withSuccessors(append(existing, n.ID))); err != nil {
			return err
		}
	}
	return nil
}

// Concerns reports whether [Table.Admit] has anything to do for a network. It never waits for the disk.
func (t *Table) Concerns(n record.Network) bool { return len(t.concerning(n.ID)) > 0 || t.lacks(n) }

// lacks reports whether the policy of a network has expired, because weft wrongly took the network for removed.
func (t *Table) lacks(n record.Network) bool {
	_, found := t.get(n.PolicyStoredAs)
	return n.PolicyStoredAs != "" && !found
}

func (t *Table) concerning(id string) []named {
	return t.matching(func(x named) bool {
		return x.Unnamed != nil && !x.Removed.IsZero() && (x.Network == id || slices.Contains(x.Unnamed.Successors, id))
	})
}

// Admit refuses a container that may be about to run without the policy of a removed network. container is "" if Docker
// has not sent its name.
func (t *Table) Admit(ctx context.Context, n Network, container string) error {
	t.writing.Lock()
	defer t.writing.Unlock()
	if t.lacks(n.Network) {
		return t.saveLocked(ctx, n.PolicyStoredAs, t.entryFor(n, nil))
	}
	for _, x := range t.concerning(n.ID) {
		if err := t.admitLocked(ctx, x, n, container); err != nil {
			return err
		}
	}
	return nil
}

// The caller holds t.writing.
func (t *Table) admitLocked(ctx context.Context, x named, n Network, container string) error {
	if x.Network == n.ID { // The doubt was wrong.
		return t.saveLocked(ctx, x.name, x.inUse())
	}
	u := x.Unnamed
	mayBeSuccessor := x.VNI != 0 || u.Place.hasSubnetOf(n) || u.Place.hasOptionsOf(n)
	if x.VNI == 0 && container != "" && u.Project != "" {
		mayBeSuccessor = u.hasContainer(container)
	}
	if !mayBeSuccessor || n.PolicySet >= x.Set { // The user has since decided about this network.
		return nil
	}
	waiting, err := x.change(x.name)
	if err != nil || n.Options.Policy.Equal(waiting.Policy) { // The policy goes on waiting: this may be another network.
		return err
	}
	return fmt.Errorf("this network may replace the removed %s, which had a policy of `weft policy set`; %s", x.name, remedy.KeepOrDropPolicy(x.name))
}

// hasContainer reports whether a container's name is one of the Compose project's.
func (u *unnamed) hasContainer(name string) bool {
	return strings.HasPrefix(name, u.Project+"-") || strings.HasPrefix(name, u.Project+"_") || slices.Contains(u.Containers, name)
}
