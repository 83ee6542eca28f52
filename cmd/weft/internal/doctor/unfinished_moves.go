package doctor

import (
	"slices"

	"github.com/weftnet/weft/cmd/weft/internal/manage/move"
	"github.com/weftnet/weft/cmd/weft/internal/report/health"
)

// UnfinishedMoves returns a finding for each unfinished move or update in the data directories of engines.
func UnfinishedMoves(roots []string) []health.Finding {
	f := Facts{Roots: roots}
	f.readUnfinishedMoves()
	return checkUnfinishedMoves(f)
}

// readUnfinishedMoves reads the journals of moves.
func (f *Facts) readUnfinishedMoves() {
	for _, root := range f.Roots {
		unfinished, found, err := move.FindUnfinished(root)
		f.NoteUnread(err)
		isSame := func(other move.Unfinished) bool { return other.Finish == unfinished.Finish }
		if found && !slices.ContainsFunc(f.unfinishedMoves, isSame) {
			f.unfinishedMoves = append(f.unfinishedMoves, unfinished)
		}
	}
}

func checkUnfinishedMoves(f Facts) (list []health.Finding) {
	for _, move := range f.unfinishedMoves {
		finding := health.MoveUnfinished.Of(move.Subject, "its %s was interrupted, or is still running", move.Action)
		advice := move.Finish
		if move.Reverse != "" {
			advice += "; or, to go back: " + move.Reverse
		}
		list = append(list, finding.Doing("%s", advice))
	}
	return list
}
