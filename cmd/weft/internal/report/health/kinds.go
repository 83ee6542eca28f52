package health

import (
	"maps"
	"sync"
)

// kinds returns every kind of finding. The files kinds_*.go declare them by subject. The table is built at its first
// use, because a plugin needs it only for its metrics and its page.
var kinds = sync.OnceValue(func() map[Code]Kind {
	all := map[Code]Kind{}
	for _, subject := range []map[Code]Kind{pluginKinds(), containerKinds(), hostKinds(), lanKinds(), clusterKinds()} {
		maps.Copy(all, subject)
	}
	return all
})
