package upgradenotes

import (
	"fmt"

	"github.com/weftnet/weft/driver/record"
)

// hasPassword reports whether the plugin's hosts authenticate each other by a setting.
func (f Facts) hasPassword() bool {
	return f.Settings["SECRET"] != "" || f.Settings["JOIN"] != "" || f.Settings["STORE"] != ""
}

func (f Facts) isForSwarm() bool { return f.Settings["SCOPE"] == "global" }

// findClusterWithoutPassword finds a cluster that no further host can join with the same settings.
func findClusterWithoutPassword(f Facts) []string {
	if f.hasPassword() || f.isForSwarm() || f.Settings["PEERS"] == "" {
		return nil
	}
	return []string{"this host has PEERS without SECRET, so any machine can join its cluster. The cluster keeps running, " +
		"but doctor reports an error, and a host that has not been in it gets no overlay networks; " +
		"choose one password, and on all hosts run `weft set SECRET=PASSWORD`"}
}

// findSwarmEncryptionWithoutPassword finds the encrypted networks of a swarm without SECRET, and a default that would
// make all new ones encrypted.
func findSwarmEncryptionWithoutPassword(f Facts) (notes []string) {
	if f.hasPassword() || !f.isForSwarm() {
		return nil
	}
	const remedy = "choose one password, and on all nodes run `weft set SECRET=PASSWORD --plugin weft-swarm`"
	if isEncryption(f.Settings["ENCRYPT"]) {
		notes = append(notes, "with ENCRYPT and without SECRET, this swarm's new networks are refused; "+remedy)
	}
	for _, n := range f.Networks {
		if isEncryption(n.Options[record.OptionEncrypted]) {
			notes = append(notes, fmt.Sprintf("%s is encrypted, but its options show the cluster's key. It keeps running, "+
				"but cannot be created again without SECRET; %s", subject(n), remedy))
		}
	}
	return notes
}

func isEncryption(value string) bool {
	how, err := record.ParseEncryption(value)
	return err == nil && how.Or("") != ""
}
