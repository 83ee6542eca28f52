package compare

import (
	"fmt"
	"slices"
	"strings"
)

// EngineEgressNote says why a network gets egress=engine. With losses, it returns an error: the user has to choose.
func EngineEgressNote(network, reason string, losses []string) (string, error) {
	if len(losses) > 0 {
		return "", fmt.Errorf("network %s needs egress=engine, because %s, but would lose %s; tell the proxy each port "+
			"(the label traefik.http.services.NAME.loadbalancer.server.port, or VIRTUAL_PORT), and add --egress driver",
			network, reason, strings.Join(losses, ", "))
	}
	return fmt.Sprintf("%s gets egress=engine, because %s. Its ports and default route move to another interface, on %s.", network, reason, GatewayBridge), nil
}

// EngineEgressClosings returns a line if egress=engine gives services another default route that have neighbors in
// their project. Members of a cluster announce the address of that route to each other. plain has the
// networks without the option.
func (sc Scope) EngineEgressClosings(network string, plain Networks) []string {
	var names []string
	for _, s := range sc.Services {
		isNeighbor := func(other Service) bool {
			_, attached := other.Attachments[network]
			return attached && other.Project == s.Project && other.Name != s.Name
		}
		if s.Project != "" && s.GatewayNetwork(plain) == network && slices.ContainsFunc(sc.Services, isNeighbor) {
			names = append(names, s.Name)
		}
	}
	if len(names) == 0 {
		return nil
	}
	slices.Sort(names)
	return []string{fmt.Sprintf("%s%s may announce addresses on %s, which their neighbors cannot reach, as members of a cluster do; "+
		"if none does, add --egress engine; otherwise, tell the proxy each port, and add --egress driver", Closes, strings.Join(names, ", "), GatewayBridge)}
}
