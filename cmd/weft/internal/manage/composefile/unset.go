package composefile

import "slices"

// Unset returns a text without those of the settings that it has in block style. Keys that become empty go too.
func Unset(text string, settings []Setting) (string, error) {
	d := split(text)
	root, err := d.parse()
	if err != nil {
		return "", err
	}
	lines := map[int]bool{}
	for _, s := range settings {
		if _, rest := descend(root, s.Path); len(rest) > 0 {
			continue
		}
		for depth := range s.Path {
			at, _ := descend(root, s.Path[:depth+1])
			lines[at.line] = true
		}
	}
	for i := range slices.Backward(d.lines) {
		if lines[i] && d.blockEnd(i) == i+1 {
			d.remove(i)
		}
	}
	return d.String(), nil
}
