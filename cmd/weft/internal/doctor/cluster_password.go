package doctor

import (
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/driver/record"
)

// checkPassword reports a cluster that others can join: one without a password, or a swarm that accepts a key that the
// options of its networks show.
func checkPassword(f Facts) (list []health.Finding) {
	for _, p := range f.Plugins {
		switch {
		case p.Settings["STORE"] != "":
		case p.Settings["SECRET"] != "" || p.Settings["JOIN"] != "":
			if p.ForSwarm() && p.Cluster.SpareKeys > 0 {
				list = append(list, f.keysFromBeforePassword()...)
			}
		case p.ForSwarm():
			list = append(list, f.exposedKeys()...)
		case p.Settings["PEERS"] != "":
			list = append(list, health.PasswordMissing.Of("", "PEERS is set, and SECRET is not"))
		}
	}
	return list
}

// exposedKeys reports the encrypted networks of a swarm without SECRET. Docker lists them also on a manager that runs
// none of their tasks.
func (f Facts) exposedKeys() (list []health.Finding) {
	if f.Engine == nil {
		return nil
	}
	for _, n := range f.Engine.Networks {
		how, _ := record.ParseEncryption(n.Options[record.OptionEncrypted]) // The leader has checked the value.
		if n.Options[record.OptionJoin] != "" && how.Or("") != "" {
			list = append(list, health.KeyExposed.Of("network "+n.Name, "it is encrypted, and this node has no SECRET").About(n.ID))
		}
	}
	return list
}

// keysFromBeforePassword reports the networks whose options have a key although the swarm has a password. A node may
// have stored that key as the one to send with, so `weft secret prune` would revoke the password instead.
func (f Facts) keysFromBeforePassword() (list []health.Finding) {
	if f.Engine == nil {
		return nil
	}
	for _, n := range f.Engine.Networks {
		if keys, _, _ := strings.Cut(n.Options[record.OptionJoin], "@"); keys != "" {
			list = append(list, health.KeyExposed.Of("network "+n.Name, "it is older than SECRET, and this node may still accept its key").About(n.ID))
		}
	}
	return list
}
