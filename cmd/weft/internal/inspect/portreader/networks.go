package portreader

import "github.com/weftnet/weft/internal/engine"

// ByNetwork returns a program that reads the ports of a network's containers from Docker, by network ID. The containers
// have been inspected.
func ByNetwork(containers []engine.Container) map[string]string {
	readers, found := Find(containers), map[string]string{}
	for _, c := range containers {
		reader := readers.readerOf(c)
		if reader == "" {
			continue
		}
		for _, e := range c.Endpoints {
			found[e.Network] = reader
		}
	}
	return found
}

// readerOf returns a program that needs Docker to know a container's ports, or "".
func (rs Readers) readerOf(c engine.Container) string {
	if needs := rs.Needs(c); len(needs) > 0 {
		return needs[0].Reader
	}
	if ServiceOf(c).hasVariable("VIRTUAL_HOST") {
		return "nginx-proxy"
	}
	return ""
}
