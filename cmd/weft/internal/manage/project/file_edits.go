package project

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/manage/composefile"
)

// userFileEdits returns the changes of the user's files. The first file has the driver, which must not precede its
// options, so it comes last.
func (p *Plan) userFileEdits() (edits []composefile.Edit) {
	for _, f := range slices.Backward(p.userFiles) {
		if f.changes() {
			edits = append(edits, composefile.Edit{Path: f.path, Before: []byte(f.text), After: []byte(f.planned)})
		}
	}
	return edits
}

// fileEdits returns the changes of all files. At no point does .env name an override that is missing.
func (p *Plan) fileEdits() ([]composefile.Edit, error) {
	edits := p.userFileEdits()
	if p.usesOverride() && p.newText != "" {
		edits = append(edits, composefile.Edit{Path: p.files.override, After: []byte(p.newText)})
	}
	dropsOverride := p.options.Undo || p.options.InPlace
	if p.addsList() || p.hasList && dropsOverride {
		edit, err := p.dotEnvEdit()
		if err != nil {
			return nil, err
		}
		edits = append(edits, edit)
	}
	if p.files.text != "" && dropsOverride {
		edits = append(edits, composefile.Edit{Path: p.files.override, Before: []byte(p.files.text)})
	}
	return edits, nil
}

// dotEnvEdit returns the change that adds weft's line to .env, removes it, or makes it the user's.
func (p *Plan) dotEnvEdit() (composefile.Edit, error) {
	edit := composefile.Edit{Path: p.files.dotEnv}
	if p.addsList() && linksElsewhere(edit.Path) {
		return edit, fmt.Errorf("%s is a link, so weft's COMPOSE_FILE in it would break the projects that share it; "+
			"replace it with a copy, or name the project's files with -f", edit.Path)
	}
	text, err := readFile(edit.Path)
	if errors.Is(err, fs.ErrNotExist) {
		edit.After = []byte(strings.TrimPrefix(listLines(p.files.list), "\n"))
		return edit, nil
	}
	edit.Before = []byte(text)
	switch rest := withoutList(text); {
	case p.addsList():
		edit.After = []byte(text + listLines(p.files.list))
	case p.userOverride != nil:
		edit.After = []byte(strings.NewReplacer(listComment+"\r\n", "", listComment+"\n", "").Replace(text))
	case rest != "" || !strings.HasPrefix(text, listComment): // Only a file that weft created begins with its comment.
		edit.After = []byte(rest)
	}
	return edit, err
}
