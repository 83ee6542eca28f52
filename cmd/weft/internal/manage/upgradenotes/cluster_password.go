package upgradenotes

import (
	"fmt"
	"strings"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/input"
)

// setSwarmPassword comes after the upgrade, because until then a node sends with the key in a network's options in
// spite of SECRET, and upgraded nodes would not hear them.
const setSwarmPassword = "once all nodes are upgraded, choose a new password, and on all of them run `weft set SECRET=-`"

// hasPassword reports whether the plugin's hosts authenticate each other by a setting.
func (f Facts) hasPassword() bool {
	return f.Settings["SECRET"] != "" || f.Settings["JOIN"] != "" || f.Settings["STORE"] != ""
}

func (f Facts) isForSwarm() bool { return input.Keyword(f.Settings["SCOPE"]) == "global" }

// findClusterWithoutPassword finds a cluster that no further host can join with the same settings. A host that
// has never met another counts as such a further host.
func findClusterWithoutPassword(f Facts) []string {
	if f.hasPassword() || f.isForSwarm() || f.Settings["PEERS"] == "" {
		return nil
	}
	const remedy = "choose one password, and on all hosts run `weft set SECRET=-`"
	notes := []string{"this host has PEERS without SECRET, so any machine can join its cluster. The cluster keeps running, " +
		"but doctor reports an error, and a host that has not been in it gets no overlay networks; " + remedy}
	if len(f.Status.Cluster.Peers) > 0 {
		return notes
	}
	for _, n := range f.Networks {
		if n.Labels.ComposeProject != "" && f.pluginNetwork(n.ID).Mode == record.ModeOverlay {
			notes = append(notes, subject(n)+" may be refused when Compose creates it again, because this host knows no other; "+remedy)
		}
	}
	return notes
}

// findSwarmEncryptionWithoutPassword finds the encrypted networks of a swarm without SECRET, and a default that would
// make all new ones encrypted.
func findSwarmEncryptionWithoutPassword(f Facts) (notes []string) {
	if f.hasPassword() || !f.isForSwarm() {
		return nil
	}
	if isEncryption(f.Settings["ENCRYPT"]) {
		notes = append(notes, "with ENCRYPT and without SECRET, this swarm's new networks are refused; "+setSwarmPassword)
	}
	for _, n := range f.Networks {
		if isEncryption(n.Options[record.OptionEncrypted]) {
			notes = append(notes, fmt.Sprintf("%s is encrypted, but its options show the cluster's key. It keeps running, "+
				"but cannot be created again without SECRET; %s", subject(n), setSwarmPassword))
		}
	}
	return notes
}

// findKeysFromBeforePassword finds the networks of a swarm with SECRET whose options have a key. The node keeps that key
// through the upgrade, because the other nodes may send with it.
func findKeysFromBeforePassword(f Facts) (notes []string) {
	if !f.hasPassword() || !f.isForSwarm() || f.Settings["STORE"] != "" {
		return nil
	}
	for _, n := range f.Networks {
		if keys, _, _ := strings.Cut(n.Options[record.OptionJoin], "@"); keys != "" {
			notes = append(notes, fmt.Sprintf("%s is older than SECRET, and its options show a key that this node may still accept; %s",
				subject(n), setSwarmPassword))
		}
	}
	return notes
}

func isEncryption(value string) bool {
	how, err := record.ParseEncryption(value)
	return err == nil && how.Or("") != ""
}
