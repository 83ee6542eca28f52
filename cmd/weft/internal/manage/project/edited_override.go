package project

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"sigs.k8s.io/yaml"

	"github.com/weftnet/weft/cmd/weft/internal/manage/compare"
	"github.com/weftnet/weft/cmd/weft/internal/manage/composefile"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/lazyregexp"
	"github.com/weftnet/weft/internal/plugin"
)

var (
	headerLine = lazyregexp.New(regexp.QuoteMeta(header) + `[^\r\n]*\r?\n?`)
	codeLine   = lazyregexp.New(`(?m)^\x{FEFF}?[ \t]*[\w"'{]`)
)

// keepEditedOverride makes --undo treat an override with lines of the user as one of the user's files.
func (p *Plan) keepEditedOverride() error {
	f := p.files
	if !p.options.Undo || f.text == "" || !edited(f.text) {
		return nil
	}
	rest, err := usersPart(f.text)
	if err != nil {
		return fmt.Errorf("%s was edited, so weft takes out only its own lines, but %w; correct that, and repeat this command", f.override, err)
	}
	if rest == "" {
		return nil
	}
	p.userOverride = &userFile{path: f.override, text: f.text, planned: rest}
	p.userFiles = append(p.userFiles, *p.userOverride)
	p.files.base = f.withOverride()
	p.files.text = ""
	p.options.InPlace = true
	p.notef("%s stays part of the project, with the lines that you have added.", f.override)
	return nil
}

// usersPart returns an override without weft's lines, or "" if nothing remains.
func usersPart(text string) (string, error) {
	settings := driverSettings(text)
	var written any
	if yaml.Unmarshal([]byte(writtenPart(text)), &written) == nil && written != nil {
		settings = composefile.Flatten(written)
	}
	rest := headerLine().ReplaceAllString(text, "")
	if codeLine().MatchString(rest) {
		var err error
		if rest, err = composefile.Unset(rest, settings); err != nil {
			return "", err
		}
	}
	if left := driverSettings(rest); written == nil && len(left) > 0 {
		return "", fmt.Errorf("the driver of network %s is not on a line of its own", left[0].Path[1])
	}
	switch {
	case strings.Trim(rest, "\uFEFF \t\r\n") == "":
		return "", nil
	case !codeLine().MatchString(rest): // Compose refuses a file that has only comments.
		return strings.TrimSuffix(rest, "\n") + "\nservices: {}\n", nil
	}
	return rest, nil
}

// writtenPart returns the consecutive lines of an override that have its checksum, or "".
func writtenPart(text string) string {
	text = strings.ReplaceAll(text, "\r\n", "\n")
	first := headerLine().FindString(text)
	_, below, _ := strings.Cut(text, "\nnetworks:\n")
	end := 0
	for line := range strings.Lines(below) {
		end += len(line)
		if body := "networks:\n" + below[:end]; withHeader(body) == first+body {
			return body
		}
	}
	return ""
}

// overrideDriver has the drivers of a network in a file.
type overrideDriver struct {
	Driver string
	IPAM   struct{ Driver string }
}

// driversIn returns the drivers that a file names, by the network's key.
func driversIn(text string) map[string]overrideDriver {
	var file struct{ Networks map[string]overrideDriver }
	decodeFile(text, &file)
	return file.Networks
}

// driverSettings returns the settings of an override that put networks on a plugin.
func driverSettings(text string) (settings []composefile.Setting) {
	networks := driversIn(text)
	for _, key := range sortedKeys(networks) {
		n := networks[key]
		if n.Driver == "" || (compare.Network{Driver: n.Driver}).BuiltIn() {
			continue
		}
		paths := [][]any{{"driver"}}
		for _, option := range []string{"mode", "egress", record.OptionMasqueradeBridges, plugin.OptionAdvertiseCount} {
			paths = append(paths, []any{"driver_opts", option})
		}
		if n.IPAM.Driver == n.Driver {
			paths = append(paths, []any{"ipam", "driver"})
		}
		for _, path := range paths {
			settings = append(settings, composefile.Setting{Path: append([]any{"networks", key}, path...)})
		}
	}
	return settings
}

// checkOverrideNetworks looks at what the edited override still says about the networks that leave weft.
func (p *Plan) checkOverrideNetworks() error {
	if p.userOverride == nil {
		return nil
	}
	before, after := driversIn(p.userOverride.text), driversIn(p.userOverride.planned)
	for _, key := range sortedKeys(after) {
		switch {
		case before[key] == after[key]:
		case p.compose.v1:
			return fmt.Errorf("%s: for Compose 1, your lines would replace the whole definition of network %s; "+
				"move them into your own file, and repeat this command", p.userOverride.path, key)
		case hasWeftOptions(p.userOverride.planned, key):
			p.notef("Warning: Docker's drivers ignore weft's own options, such as a policy. Check the driver_opts of %s in %s.", key, p.userOverride.path)
		}
	}
	return nil
}

// hasWeftOptions reports whether a file gives a network an option that is not one of Docker's.
func hasWeftOptions(text, key string) bool {
	var file struct {
		Networks map[string]struct {
			Options map[string]any `json:"driver_opts"`
		}
	}
	decodeFile(text, &file)
	return slices.ContainsFunc(sortedKeys(file.Networks[key].Options), func(option string) bool {
		return !strings.HasPrefix(option, plugin.OptionPrefix) && option != "parent" && option != "macvlan_mode"
	})
}
