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

// Delete returns a text without the entry at a path, with all lines of its value. It changes nothing if that entry is
// inherited, or not in block style.
func Delete(text string, path []any) (string, error) {
	d := split(text)
	root, err := d.parse()
	if err != nil {
		return "", err
	}
	if at, rest := descend(root, path); len(rest) == 0 {
		d.lines = slices.Delete(d.lines, at.line, d.afterIndented(at.line+1, at.indent))
	}
	return d.String(), nil
}
