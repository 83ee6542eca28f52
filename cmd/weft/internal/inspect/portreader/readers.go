package portreader

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/weftnet/weft/internal/engine"
)

// Readers are the running containers of Traefik and Prometheus.
type Readers []reader

type reader struct {
	engine.Container
	jobs []scrapeJob // of Prometheus
}

// IsCandidate reports whether a container of the engine's list may be a reader. The list has the image's ID in place of
// its name once a pull has moved the tag.
func IsCandidate(c engine.Container) bool {
	return c.State.Status == "running" && slices.Contains([]string{"traefik", "prometheus", "sha256"}, imageName(c.Config.Image))
}

// Find finds the readers among inspected containers, by their images.
func Find(containers []engine.Container) (readers Readers) {
	for _, c := range containers {
		if !c.State.Running {
			continue
		}
		switch imageName(c.Config.Image) {
		case "traefik":
			readers = append(readers, reader{Container: c})
		case "prometheus":
			readers = append(readers, reader{c, readScrapeJobs(c)})
		}
	}
	return readers
}

// Need says who takes a container's port from Docker, and how to do without that.
type Need struct {
	Reader, Cure string
	// Scrapes is set for Prometheus, whose cure is laborious enough to offer egress=engine beside it.
	Scrapes bool
}

// Needs returns a need for each reader that takes one of a container's exposed ports from Docker.
func (rs Readers) Needs(c engine.Container) (list []Need) {
	ports := portsForTraefik(c)
	if len(ports) == 0 {
		return nil
	}
	for _, r := range rs {
		switch {
		case imageName(r.Config.Image) == "traefik" && traefikNeedsPorts(r.Container, c):
			cure := fmt.Sprintf("recreate %s with the label %s", c.Name, strings.Join(traefikPortLabels(c, ports[0]), " and "))
			list = append(list, Need{Reader: "Traefik in " + r.Name, Cure: cure})
		case r.scrapes(c):
			cure := "have Prometheus take the port from a label: docs/moving.md"
			list = append(list, Need{Reader: "Prometheus in " + r.Name, Cure: cure, Scrapes: true})
		}
	}
	return list
}

// Reason is like [Service.Reason], and also knows the targets of the host's Prometheus and Traefik.
func (rs Readers) Reason(c engine.Container) string {
	if slices.ContainsFunc(rs, func(r reader) bool { return r.scrapes(c) }) {
		return "Prometheus reads the ports of " + c.Name + " from Docker"
	}
	if rs.TraefikOf(c) != "" {
		return "Traefik reads the ports of " + c.Name + " from Docker"
	}
	return ServiceOf(c).Reason()
}

// scrapes reports whether the reader reaches a container, and has a job that needs its ports.
func (r reader) scrapes(c engine.Container) bool {
	return r.reaches(c) && slices.ContainsFunc(r.jobs, func(j scrapeJob) bool { return j.needsPorts(c) })
}

func (r reader) reaches(c engine.Container) bool {
	shared := func(e engine.Endpoint) bool { return r.AttachedTo(e.NetworkName) }
	return r.HostConfig.NetworkMode == "host" || slices.ContainsFunc(c.Endpoints, shared)
}

// exposedPorts returns the sorted ports of EXPOSE, --expose and -p.
func exposedPorts(c engine.Container, protocol string) (ports []int) {
	for text := range c.Config.ExposedPorts {
		if port, err := strconv.Atoi(strings.TrimSuffix(text, "/"+protocol)); err == nil {
			ports = append(ports, port)
		}
	}
	slices.Sort(ports)
	return ports
}
