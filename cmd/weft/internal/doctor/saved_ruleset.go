package doctor

import (
	"context"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/savedrules"
	"github.com/weftnet/weft/cmd/weft/internal/report/health"
)

// savedRuleset is a file of nft's that has rules of weft's.
type savedRuleset struct {
	savedrules.File
	bootError string // why nft would refuse these rules at boot; "" if they load
	skipped   bool   // whether weft's drop-in keeps them from nft at boot
}

func (r savedRuleset) advice() string {
	return "keep a copy of the file, and delete weft's rules from it: " + r.Remedy()
}

// readSavedRulesets finds and checks the saved rulesets below root.
func (f *Facts) readSavedRulesets(ctx context.Context, root string) {
	// The firewall is loaded before the network manager creates VLANs, bonds and bridges. An LXC guest's card is a veth.
	var cards []string
	for _, l := range f.Host.Links {
		if !l.Ours && (l.Kind == "device" || l.Kind == "veth") {
			cards = append(cards, l.Name)
		}
	}
	for _, file := range savedrules.Find(root) {
		bootError, err := file.BootError(ctx, cards)
		f.NoteUnread(err)
		f.savedRulesets = append(f.savedRulesets, savedRuleset{file, bootError, file.SkippedAtBoot(root)})
	}
}

// checkSavedRulesets reports the saved rulesets that weft's rules break.
func checkSavedRulesets(f Facts) (list []health.Finding) {
	for _, file := range f.savedRulesets {
		if file.bootError != "" {
			code := health.FirewallSaved
			if file.skipped {
				code = health.FirewallReload
			}
			list = append(list, code.Of(file.Path, "nft: %s", file.bootError).Doing("%s", file.advice()))
		}
		if file.ForwardsEverything() {
			finding := health.ForwardOpen.Of(file.Path, "the rule returns whenever this file is loaded; %s", f.forwardingUsers())
			list = append(list, finding.Doing("%s", file.advice()))
		}
	}
	return list
}
