package doctor

import (
	"slices"

	"github.com/weftnet/weft/cmd/weft/internal/manage/netmove"
	"github.com/weftnet/weft/cmd/weft/internal/report/health"
)

// UnfinishedMoves returns a finding for each unfinished move or update in the data directories of engines.
func UnfinishedMoves(roots []string) []health.Finding {
	f := Facts{Roots: roots}
	f.readUnfinishedMoves()
	return checkUnfinishedMoves(f)
}

// readUnfinishedMoves reads the journals of weft migrate --network.
func (f *Facts) readUnfinishedMoves() {
	for _, root := range f.Roots {
		move, found, err := netmove.FindUnfinished(root)
		f.NoteUnread(err)
		if found && !slices.Contains(f.unfinishedMoves, move) {
			f.unfinishedMoves = append(f.unfinishedMoves, move)
		}
	}
}

func checkUnfinishedMoves(f Facts) (list []health.Finding) {
	for _, move := range f.unfinishedMoves {
		finding := health.MoveUnfinished.Of("network "+move.Network, "its %s was interrupted, or is still running", move.Action)
		advice := move.Finish
		if move.Reverse != "" {
			advice += "; or, to go back: " + move.Reverse
		}
		list = append(list, finding.Doing("%s", advice))
	}
	return list
}
