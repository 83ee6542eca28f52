package compare

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/weftnet/weft/internal/plugin"
)

// Effect says what a change does to the paths of containers. It begins the line of the change.
type Effect string

// Only a person at a terminal can agree to a change that is not harmless.
const (
	Harmless  Effect = "Changes: "
	Opens     Effect = "Opens: "     // Traffic may pass that did not before.
	Closes    Effect = "Closes: "    // Traffic may no longer pass, or not from the same address.
	Unchecked Effect = "Unchecked: " // The comparison has no result.
)

// effectOf returns the effect of a change that may do both.
func effectOf(opens, closes bool) Effect {
	switch {
	case opens:
		return Opens
	case closes:
		return Closes
	}
	return Harmless
}

// Begins reports whether a line of a plan has this effect.
func (e Effect) Begins(line string) bool { return strings.HasPrefix(line, string(e)) }

// NeedsConsent reports whether a line of a plan keeps --yes from moving.
func NeedsConsent(line string) bool {
	return Opens.Begins(line) || Closes.Begins(line) || Unchecked.Begins(line)
}

// AnyNeedsConsent reports whether the lines of a plan keep --yes from moving.
func AnyNeedsConsent(lines []string, onlyOpenings bool) bool {
	if onlyOpenings {
		return slices.ContainsFunc(lines, Opens.Begins)
	}
	return slices.ContainsFunc(lines, NeedsConsent)
}

// Change is a difference between the states before and after the move.
type Change struct {
	Subject string // what differs; a prediction and a later observation of the same change share it
	Text    string
	Effect  Effect
}

// id identifies a change in journals. Agreeing to another effect does not cover an opening of the same subject.
func (c Change) id() string { return string(effectOf(c.Effect == Opens, false)) + c.Subject }

// String returns the line that the user reads.
func (c Change) String() string { return string(c.Effect) + c.Text }

// networkChanges returns the changes that follow from the settings of the networks, predicted or real.
func (sc Scope) networkChanges(before, after Networks) (list []Change) {
	for _, name := range sc.Moved(before, after) {
		list = append(list, settingChanges(name, before[name], after[name])...)
	}
	for _, s := range sc.Services {
		old, now := s.GatewayNetwork(before), s.GatewayNetwork(after)
		usual := (old == GatewayBridge || now == GatewayBridge) && !s.ManagesRoutes
		if old == now || old == "" || now == "" || usual {
			continue
		}
		from, to := before[old], after[now]
		opens := !from.reachesOutside() && to.reachesOutside()
		losesOutside := from.reachesOutside() && !to.reachesOutside()
		losesHostsAddress := from.Mode() == "bridge" && to.Mode() != "bridge"
		list = append(list, routeChange(s.Name, old, now, effectOf(opens, losesOutside || losesHostsAddress)))
	}
	return list
}

func routeChange(service, old, now string, effect Effect) Change {
	text := fmt.Sprintf("the default route of %s leads through %s instead of %s", service, cmp.Or(now, "no network"), cmp.Or(old, "no network"))
	return Change{"route " + service, text, effect}
}

// mtuChanges predicts the MTUs that differ. Without the option, Docker's bridge has 1500, and weft's follows the host.
func (sc Scope) mtuChanges(ctx context.Context, before, after Networks) (list []Change) {
	ofHost := "1500"
	if mtu := sc.hostMTU(ctx); mtu != 0 {
		ofHost = strconv.Itoa(mtu)
	}
	mtuOf := func(n Network) string {
		switch {
		case n.Driver == "bridge":
			return cmp.Or(n.Options[plugin.OptionMTU], optionDefaults[plugin.OptionMTU])
		case n.BuiltIn():
			return "the parent's"
		case n.Mode() == "bridge":
			return cmp.Or(n.Options[plugin.OptionMTU], n.Options["mtu"], ofHost)
		}
		return cmp.Or(n.Options[plugin.OptionMTU], n.Options["mtu"], "the parent's")
	}
	for _, name := range sc.Moved(before, after) {
		if old, now := mtuOf(before[name]), mtuOf(after[name]); old != now {
			c := mtuChange(name, old, now)
			if after[name].mayInherit(plugin.OptionMTU) {
				c.Text = possibleLoss(name, plugin.OptionMTU, old)
			}
			list = append(list, c)
		}
	}
	return list
}

func mtuChange(network string, old, now any) Change {
	return Change{Subject: "mtu " + network, Text: fmt.Sprintf("the MTU of %s is %v instead of %v", network, now, old), Effect: Harmless}
}

// PathChangesLast moves the lines that need consent to the end of a plan, next to the question.
func PathChangesLast(lines []string) []string {
	var others, changes []string
	for _, line := range lines {
		if NeedsConsent(line) {
			changes = append(changes, line)
		} else {
			others = append(others, line)
		}
	}
	return append(others, changes...)
}
