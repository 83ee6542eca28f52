package move

import (
	"fmt"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/portreader"
)

// checkPortReaders refuses a move after which a Traefik or Prometheus on the network would miss a container's port.
// egress=engine does not help a container that has another gateway, such as a LAN's router.
func (p *NetworkPlan) checkPortReaders() error {
	if p.request.Egress != "" {
		return nil
	}
	readers := portreader.Find(p.containers)
	before, after := p.move.Baseline.Networks, p.move.networksAfter()
	var problems []string
	for i, c := range p.containers {
		if !p.options.Services[i].LosesKnownPorts(before, after) {
			continue
		}
		for _, need := range readers.Needs(c) {
			problems = append(problems, fmt.Sprintf("%s would no longer find the port of %s: %s", need.Reader, c.Name, need.Cure))
		}
	}
	if len(problems) == 0 {
		return nil
	}
	return fmt.Errorf("%s; to move anyway, add --egress engine", strings.Join(problems, "; "))
}
