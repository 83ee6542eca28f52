package addresswatch

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/weftnet/weft/internal/datapath"
)

// updateMutes gives the kernel the mutes of the containers that have given way. It repeats that now and then, because
// another program may flush the firewall.
func (w *Watch) updateMutes(ctx context.Context, containers []Container) error {
	if w.mutesSet.IsZero() {
		return w.adoptMutes(ctx, containers)
	}
	var wanted []datapath.Mute
	for _, c := range containers {
		if _, gaveWay, _ := c.Copy(); gaveWay {
			wanted = append(wanted, c.Own)
		}
	}
	isWanted := func(name string) bool {
		return slices.ContainsFunc(wanted, func(m datapath.Mute) bool { return m.Name == name })
	}
	hasEnded := func(name string) bool { return !isWanted(name) }
	isRepairDue := len(wanted) > 0 && w.Now().Sub(w.mutesSet) >= idlePause
	if !isRepairDue && !slices.ContainsFunc(w.muted, hasEnded) {
		return nil
	}
	err := w.LAN.PruneMutes(ctx, isWanted)
	if err != nil {
		return err
	}
	w.muted, w.mutesSet = nil, w.Now()
	for _, m := range wanted {
		w.muted = append(w.muted, m.Name)
		err = errors.Join(err, w.LAN.Mute(ctx, m))
	}
	return err
}

// adoptMutes takes over the mutes of an earlier process, and ends those whose containers have stopped.
func (w *Watch) adoptMutes(ctx context.Context, containers []Container) error {
	err := w.LAN.PruneMutes(ctx, func(name string) bool {
		at := slices.IndexFunc(containers, func(c Container) bool { return c.Own.Name == name })
		if at >= 0 {
			containers[at].hasGivenWay(w.Now())
			w.muted = append(w.muted, name)
		}
		return at >= 0
	})
	if err == nil {
		w.mutesSet = w.Now()
	}
	return err
}

func (s *State) hasGivenWay(now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.gaveWay = true
	s.copy.heard = now
}
