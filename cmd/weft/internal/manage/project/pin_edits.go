package project

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"sigs.k8s.io/yaml"

	"github.com/weftnet/weft/cmd/weft/internal/manage/composefile"
)

// Key returns the setting of a service that takes the address.
func (a ServiceAddress) Key() string {
	if a.Address.Is4() {
		return "ipv4_address"
	}
	return "ipv6_address"
}

// planEdits plans the content of the user's files. After a killed command of 1.4.0, they may have it already.
func (pin *PinPlan) planEdits(ctx context.Context) error {
	p := pin.plan
	var settings []composefile.Setting
	for _, a := range pin.addresses {
		path := []any{"services", a.Service, "networks", pin.networkKey(a), a.Key()}
		settings = append(settings, composefile.Setting{Path: path, Value: a.Address.String()})
	}
	var pinned, unpinned []string
	for i, f := range p.userFiles {
		share := slices.DeleteFunc(slices.Clone(settings), func(s composefile.Setting) bool { return p.fileForEndpoint(s.Path) != i })
		with, without, err := withAndWithout(f.text, share)
		if err != nil {
			return pin.byHand(fmt.Errorf("%s cannot be edited safely: %w", f.path, err))
		}
		if !pin.undo {
			p.noteSharedText(f, share)
		}
		pinned, unpinned = append(pinned, with), append(unpinned, without)
	}
	if err := pin.checkTexts(ctx, unpinned, pinned, settings); err != nil {
		return pin.byHand(fmt.Errorf("project %s cannot be edited safely: %w", p.config.Name, err))
	}
	planned := pinned
	if pin.undo {
		planned = unpinned
	}
	for i := range p.userFiles {
		p.userFiles[i].planned = planned[i]
	}
	shared := p.projectsWithSameFiles()
	if others := sortedKeys(shared); len(others) > 0 && !pin.undo {
		return fmt.Errorf("%s: the project %s reads it too, and would request the same addresses; give each project its own file", shared[others[0]], others[0])
	}
	p.noteLinkedFiles()
	return nil
}

// withAndWithout returns a text with settings, and without the lines that weft address pin has written for them.
func withAndWithout(text string, settings []composefile.Setting) (with, without string, err error) {
	if len(settings) == 0 {
		return text, text, nil
	}
	with, errSet := composefile.Pin.Set(text, settings)
	without, errRevert := composefile.Pin.RevertOnly(text, settings)
	return with, without, cmp.Or(errSet, errRevert)
}

// checkTexts has Compose confirm that two versions of the files differ by the settings, and by nothing else.
func (pin *PinPlan) checkTexts(ctx context.Context, unpinned, pinned []string, settings []composefile.Setting) error {
	withTexts := func(texts []string) *Plan {
		draft := *pin.plan
		draft.userFiles = slices.Clone(draft.userFiles)
		for i, text := range texts {
			draft.userFiles[i].planned = text
		}
		return &draft
	}
	text, err := withTexts(unpinned).plannedConfig(ctx)
	if err != nil {
		return err
	}
	var before any
	if err := yaml.Unmarshal(text, &before); err != nil {
		return err
	}
	if pin.undo && len(composefile.Missing(before, settings)) < len(settings) {
		return errors.New("an address has lost weft's comment")
	}
	return withTexts(pinned).checkPlanned(ctx, before, settings)
}

// byHand adds to an error how the user can make the change.
func (pin *PinPlan) byHand(cause error) error {
	var lines []string
	for _, a := range pin.addresses {
		lines = append(lines, fmt.Sprintf("\"%s: %s\" (service %s, network %s)", a.Key(), a.Address, a.Service, a.Network))
	}
	if pin.undo {
		return fmt.Errorf("%w; remove %s by hand, deploy the project, and run `weft address forget` for each address", cause, strings.Join(lines, ", "))
	}
	return fmt.Errorf("%w; add %s by hand, deploy the project, and repeat this command", cause, strings.Join(lines, ", "))
}
