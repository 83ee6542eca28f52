package composefile

import (
	"maps"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// A service's networks are a list of names or a mapping. Both mean the same, but only a mapping takes settings.

// normalizeNetworks replaces each such list in decoded YAML with a mapping.
func normalizeNetworks(values any) {
	root, _ := values.(map[string]any)
	services, _ := root["services"].(map[string]any)
	jobs, _ := root["jobs"].(map[string]any)
	for _, value := range slices.AppendSeq(slices.Collect(maps.Values(services)), maps.Values(jobs)) {
		service, _ := value.(map[string]any)
		list, _ := service["networks"].([]any)
		names := map[string]any{}
		for _, item := range list {
			if name, isName := item.(string); isName {
				names[name] = nil
			}
		}
		if len(list) > 0 && len(names) == len(list) {
			service["networks"] = names
		}
	}
}

func isServiceNetworks(path []any) bool {
	return len(path) == 3 && (path[0] == "services" || path[0] == "jobs") && path[2] == "networks"
}

// convert rewrites a list of names as a mapping. A key, unlike an item, must be indented.
func (e editor) convert(list entry) error {
	for _, item := range list.value.Content {
		if item.Kind != yaml.ScalarNode || item.Line > len(e.lines) || !e.lines[item.Line-1].isItem() {
			return errLayout
		}
		key, err := yaml.Marshal(item.Value)
		if err != nil {
			return err
		}
		l := &e.lines[item.Line-1]
		l.text = strings.Repeat(" ", list.indent+e.width) + strings.TrimSpace(string(key)) + ":" + e.author.text(markConverted) + l.text
	}
	return nil
}

// restoreList makes a list of the converted lines below a key, unless that changes the document's meaning.
func (d *document) restoreList(key int) {
	lines := slices.Clone(d.lines)
	end := d.blockEnd(key)
	for i := key + 1; i < end; i++ {
		if d.has(i, markConverted) {
			_, _, lines[i].text = lines[i].cutMark(d.author)
		}
	}
	d.replaceIfEquivalent(lines)
}

// restoreLists reverts convert wherever it can.
func (d *document) restoreLists() {
	for i, l := range d.lines {
		if strings.HasPrefix(strings.TrimLeft(l.content(), `"'`), "networks") {
			d.restoreList(i)
		}
	}
}
