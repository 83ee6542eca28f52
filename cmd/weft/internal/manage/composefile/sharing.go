package composefile

import (
	"cmp"
	"fmt"

	"go.yaml.in/yaml/v3"
)

// Sharing tells how a setting at a path meets text that YAML shares. copied is the key of a collection that
// [Author.Set] has to copy, and anchor is the name of one that gets the setting. Either may be "".
func Sharing(text string, path []any) (copied, anchor string) {
	n, err := split(text).parse()
	if err != nil {
		return "", ""
	}
	shared := false // whether n is written in another place than the path
	for _, step := range path[:len(path)-1] {
		own, isOwn := child(n, step)
		next := own.value
		if !isOwn {
			next = inherited(n, fmt.Sprint(step))
		}
		if next == nil {
			break
		}
		n = cmp.Or(next.Alias, next)
		isMerged := next.Alias != nil && n.Kind == yaml.MappingNode // Set keeps such a link, with <<.
		shared = shared || !isOwn || next.Alias != nil
		switch {
		case shared && !isMerged && len(n.Content) > 0:
			copied = cmp.Or(copied, fmt.Sprint(step))
		case !shared:
			anchor = cmp.Or(anchor, n.Anchor)
		}
	}
	return copied, anchor
}
