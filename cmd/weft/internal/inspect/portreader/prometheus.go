package portreader

import (
	"cmp"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/stubresolver"
	"github.com/weftnet/weft/cmd/weft/internal/inspect/yamlsize"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/lazyregexp"
)

const (
	metaPrefix  = "__meta_docker_"
	portPrefix  = metaPrefix + "port_"
	labelPrefix = metaPrefix + "container_label_"
	// defaultPort is the port that docker_sd gives a container without any.
	defaultPort = 80
	// maxExpandedSize limits a configuration whose YAML aliases are written out, in bytes.
	maxExpandedSize = 1 << 20
)

var (
	configFlag     = lazyregexp.New(`--config\.file[= ](\S+)`)
	notInLabelName = lazyregexp.New(`\W`)
)

// scrapeJob is an entry of Prometheus's scrape_configs.
type scrapeJob struct {
	Discoveries []discovery  `yaml:"docker_sd_configs"`
	Relabelings []relabeling `yaml:"relabel_configs"`
}

type discovery struct {
	Port    int
	Filters []struct {
		Name   string
		Values []string
	}
}

type relabeling struct {
	Sources                  []string `yaml:"source_labels"`
	Target                   string   `yaml:"target_label"`
	Action, Regex, Separator string
}

// readScrapeJobs returns the jobs of a running Prometheus, or none if its configuration cannot be read. The container
// controls that file, so no message may quote it.
func readScrapeJobs(c engine.Container) []scrapeJob {
	file := "prometheus.yml"
	if match := configFlag().FindStringSubmatch(strings.Join(c.Config.Cmd, " ")); match != nil {
		file = match[1]
	}
	start := "cwd"
	if path.IsAbs(file) {
		start = "root"
	}
	text, _ := stubresolver.ReadRegularFile(fmt.Sprintf("/proc/%d/%s%s", c.State.Pid, start, path.Join("/", file)))
	return parseScrapeJobs(text)
}

func parseScrapeJobs(text string) []scrapeJob {
	var config struct {
		Jobs []scrapeJob `yaml:"scrape_configs"`
	}
	var root yaml.Node
	if yaml.Unmarshal([]byte(text), &root) != nil || yamlsize.Exceeds(&root, maxExpandedSize) {
		return nil
	}
	if root.Decode(&config) != nil {
		return nil
	}
	return config.Jobs
}

// needsPorts reports whether the job loses a target if Docker does not know the container's ports.
func (j scrapeJob) needsPorts(c engine.Container) bool {
	ports := exposedPorts(c, "tcp")
	if len(j.Discoveries) == 0 || !slices.ContainsFunc(ports, func(port int) bool { return j.keeps(c, port) }) {
		return false
	}
	usesPort := slices.ContainsFunc(j.Relabelings, relabeling.dependsOnPort)
	setsAddress := slices.ContainsFunc(j.Relabelings, func(r relabeling) bool { return r.Target == "__address__" })
	return slices.ContainsFunc(j.Discoveries, func(d discovery) bool {
		hasFallback := setsAddress || slices.Contains(ports, cmp.Or(d.Port, defaultPort))
		return d.selects(c) && (usesPort || !hasFallback)
	})
}

// dependsOnPort reports whether the rule selects or addresses targets by their ports.
func (r relabeling) dependsOnPort() bool {
	isPort := func(label string) bool { return strings.HasPrefix(label, portPrefix) }
	decides := strings.HasPrefix(strings.ToLower(r.Action), "keep") || r.Target == "__address__"
	return decides && (isPort(r.Target) || slices.ContainsFunc(r.Sources, isPort))
}

// keeps reports whether a port of a container passes the job's keep and drop rules, on any network.
func (j scrapeJob) keeps(c engine.Container, port int) bool {
	labels := map[string]string{metaPrefix + "container_name": "/" + c.Name, portPrefix + "private": strconv.Itoa(port)}
	if len(c.HostConfig.PortBindings[strconv.Itoa(port)+"/tcp"]) == 0 && !c.HostConfig.PublishAllPorts {
		labels[portPrefix+"public"] = ""
		labels[portPrefix+"public_ip"] = ""
	}
	for key, value := range c.Config.Labels {
		labels[labelPrefix+notInLabelName().ReplaceAllString(key, "_")] = value
	}
	return slices.ContainsFunc(c.Endpoints, func(e engine.Endpoint) bool {
		labels[metaPrefix+"network_name"] = e.NetworkName
		return !slices.ContainsFunc(j.Relabelings, func(r relabeling) bool { return r.drops(labels) })
	})
}

// drops reports whether the rule is known to drop a target with these labels.
func (r relabeling) drops(labels map[string]string) bool {
	var values []string
	for _, source := range r.Sources {
		value, known := labels[source]
		if !known && !strings.HasPrefix(source, labelPrefix) {
			return false
		}
		values = append(values, value)
	}
	matched := matches("^(?:"+cmp.Or(r.Regex, ".*")+")$", strings.Join(values, cmp.Or(r.Separator, ";")))
	return strings.EqualFold(r.Action, "keep") && !matched || strings.EqualFold(r.Action, "drop") && matched
}

// selects reports whether a container passes the filters by label, name and network.
func (d discovery) selects(c engine.Container) bool {
	hasName := func(pattern string) bool { return matches(pattern, c.Name) || matches(pattern, "/"+c.Name) }
	lacksLabel := func(filter string) bool {
		key, want, hasValue := strings.Cut(filter, "=")
		value, found := c.Config.Labels[key]
		return !found || hasValue && value != want
	}
	for _, f := range d.Filters {
		switch {
		case f.Name == "label" && slices.ContainsFunc(f.Values, lacksLabel),
			f.Name == "name" && !slices.ContainsFunc(f.Values, hasName),
			f.Name == "network" && !slices.ContainsFunc(f.Values, c.AttachedTo):
			return false
		}
	}
	return true
}

func matches(pattern, text string) bool {
	matched, _ := regexp.MatchString(pattern, text) // Prometheus reports an invalid pattern.
	return matched
}
