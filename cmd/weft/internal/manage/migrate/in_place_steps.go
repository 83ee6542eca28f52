package migrate

import (
	"context"
	"slices"

	"github.com/weftnet/weft/cmd/weft/internal/manage/composefile"
	"github.com/weftnet/weft/cmd/weft/internal/steps"
)

// inPlaceSteps returns the steps of --in-place. An override of weft goes last, because the project may run with it.
func (p *Plan) inPlaceSteps(verify func(context.Context) error) []steps.Step {
	from, to := p.compose.withFiles(p.filesBefore()), p.compose.withFiles(p.files.base)
	list := append(p.withEdits(p.moveSteps(from, to)), p.verifySteps(verify)...)
	if p.hasList {
		list = append(list, p.removeListUndoably())
	}
	if p.files.text != "" {
		list = append(list, p.removeOverrideUndoably())
	}
	return list
}

// withEdits returns the steps after those that edit the user's files. Editing comes first, because a later run could
// not derive the settings from removed networks. Each rollback restores the files first, because Compose reads them.
func (p *Plan) withEdits(list []steps.Step) []steps.Step {
	var edit, restore []steps.Step
	for _, f := range slices.Backward(p.userFiles) { // The first file has the driver, which must not precede its options.
		f.planned = f.plannedWithHeader()
		if f.changes() {
			edit = append(edit, replaceText("# edit ", f.path, f.text, f.planned))
		}
		if earlier := p.rollbackText(f); earlier != f.planned {
			restore = append(restore, replaceText("# restore ", f.path, f.planned, earlier))
		}
	}
	if len(restore) == 0 {
		return append(edit, list...)
	}
	for i, s := range list {
		if len(s.Undo) > 0 {
			list[i].Undo = slices.Concat(restore, s.Undo)
		}
	}
	return slices.Concat([]steps.Step{onFailure(restore...)}, edit, list)
}

func replaceText(action, path, before, after string) steps.Step {
	return steps.Step{
		Line: action + path,
		Do:   func(context.Context) error { return composefile.Replace(path, before, after) },
		Skip: func(context.Context) bool {
			text, err := readFile(path)
			return err == nil && text == after
		},
	}
}
