package doctor

import (
	"github.com/weftnet/weft/cmd/weft/internal/inspect/health"
	"github.com/weftnet/weft/driver/record"
)

// checkPassword reports a cluster that others can join: one without a password, or a swarm whose encrypted networks
// rely on a key that their options show.
func checkPassword(f Facts) (list []health.Finding) {
	for _, p := range f.Plugins {
		switch {
		case p.Settings["SECRET"] != "" || p.Settings["JOIN"] != "" || p.Settings["STORE"] != "":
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
