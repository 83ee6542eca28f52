package health

import "maps"

// kinds has every kind of finding. The files kinds_*.go declare them by subject.
var kinds = union(pluginKinds, containerKinds, hostKinds, lanKinds, clusterKinds)

func union(subjects ...map[Code]Kind) map[Code]Kind {
	all := map[Code]Kind{}
	for _, subject := range subjects {
		maps.Copy(all, subject)
	}
	return all
}
