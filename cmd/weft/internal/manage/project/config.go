package project

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"sigs.k8s.io/yaml"
)

// config is the output of docker compose config. Texts in it have $$ for $.
type config struct {
	Name             string             // Compose 1 omits it.
	Services         map[string]service // It has the jobs too.
	Jobs             map[string]service
	Networks         map[string]network
	Volumes          map[string]namedVolume
	Secrets, Configs map[string]struct{ File string }
	unset            []string // the variables that have no value

	definitions struct{ Services, Networks map[string]any } // all that Compose has printed of each
}

type service struct {
	Image       string
	Pid, Ipc    string
	Command     any // Compose 1 leaves a string unsplit.
	Environment map[string]*string
	Labels      map[string]string
	NetworkMode string `json:"network_mode"`
	Networks    map[string]any
	Ports       []port
	Volumes     []any    // Compose 1 prints the short syntax.
	CapAdd      []string `json:"cap_add"`
	Privileged  bool
	PullPolicy  string                                `json:"pull_policy"`
	DependsOn   map[string]struct{ Condition string } `json:"depends_on"`
	Profiles    []string
	Scale       any
	Deploy      struct{ Replicas any }

	Secrets, Configs []any
	PostStart        []any `json:"post_start"`
	PreStop          []any `json:"pre_stop"`

	isJob bool // whether it is below jobs, and not below services
}

// section returns the key of the files under which the service is.
func (s service) section() string {
	if s.isJob {
		return "jobs"
	}
	return "services"
}

// mounts reports whether the service is known to declare a volume at a path.
func (s service) mounts(target string) bool {
	return slices.ContainsFunc(s.Volumes, func(v any) bool {
		long, _ := v.(map[string]any)
		return long["target"] == target
	})
}

// namedVolume is an entry of a project's volumes.
type namedVolume struct {
	Name    string
	Options map[string]string `json:"driver_opts"`
}

// port is the host's side of a published port.
type port struct {
	HostIP    string `json:"host_ip"`
	Published any    // a number, or a text with a number or a range
	Target    any    // likewise
	Protocol  string
}

// UnmarshalJSON also reads ADDRESS:PUBLISHED:TARGET, which Compose 1 prints.
//
// Upstream: Compose 1.29.2: compose/config/serialize.py, denormalize_service_dict.
func (p *port) UnmarshalJSON(data []byte) error {
	var short string
	if json.Unmarshal(data, &short) != nil {
		type long port
		return json.Unmarshal(data, (*long)(p))
	}
	short, p.Protocol, _ = strings.Cut(short, "/")
	parts := strings.Split(short, ":")
	p.Target = parts[len(parts)-1]
	if at := len(parts) - 2; at >= 0 {
		p.HostIP, p.Published = strings.Join(parts[:at], ":"), parts[at]
	}
	return nil
}

// network has all that Compose 1 allows in a network, because an override for it must repeat that.
type network struct {
	Name       string            `json:"name,omitempty"`
	Driver     string            `json:"driver,omitempty"`
	Options    map[string]string `json:"driver_opts,omitempty"`
	External   any               `json:"external,omitempty"`
	Internal   bool              `json:"internal,omitempty"`
	Attachable bool              `json:"attachable,omitempty"`
	IPv6       bool              `json:"enable_ipv6,omitempty"`
	Labels     any               `json:"labels,omitempty"`
	IPAM       struct {
		Driver  string           `json:"driver,omitempty"`
		Config  []map[string]any `json:"config,omitempty"`
		Options any              `json:"options,omitempty"`
	} `json:"ipam,omitzero"`
}

func (n network) driver() string { return cmp.Or(n.Driver, "bridge") }
func (n network) external() bool { return n.External != nil && n.External != false }
func (n network) movable() bool {
	return !n.external() && (n.driver() == "bridge" || n.driver() == "macvlan")
}

// parseConfig reads a project. The result has the networks that services use, including the implicit default one.
func parseConfig(text []byte) (c config, err error) {
	if err := cmp.Or(yaml.Unmarshal(text, &c), yaml.Unmarshal(text, &c.definitions)); err != nil {
		return c, fmt.Errorf("read the output of docker compose config: %w", err)
	}
	c.Services = maps.Collect(maps.All(c.Services))
	for name, job := range c.Jobs {
		job.isJob = true
		c.Services[name] = job
	}
	used := map[string]network{}
	for _, s := range c.Services {
		for _, key := range s.networks() {
			used[key] = c.Networks[key]
		}
	}
	c.Networks = used
	return c, nil
}

// networks returns the keys of the service's networks.
func (s service) networks() []string {
	if s.NetworkMode == "" && len(s.Networks) == 0 {
		return []string{"default"}
	}
	return sortedKeys(s.Networks)
}

// providers returns the services whose namespaces the service shares.
func (s service) providers() (names []string) {
	for _, mode := range []string{s.NetworkMode, s.Pid, s.Ipc} {
		if name, shared := strings.CutPrefix(mode, "service:"); shared {
			names = append(names, name)
		}
	}
	return names
}

// networkName returns the engine's name of a network.
func (c config) networkName(key string) string {
	return cmp.Or(unescaped(c.Networks[key].Name), c.Name+"_"+key)
}

// unescaped returns a text of the configuration as the engine gets it.
func unescaped(text string) string { return strings.ReplaceAll(text, "$$", "$") }

// copiesFiles reports whether a secret or a config is no file, so that Compose copies it into each new container.
func (c config) copiesFiles() bool {
	sources := slices.AppendSeq(slices.Collect(maps.Values(c.Secrets)), maps.Values(c.Configs))
	return slices.ContainsFunc(sources, func(source struct{ File string }) bool { return source.File == "" })
}

// onlyMacvlan reports whether all networks of a service have Docker's macvlan driver, which publishes no ports.
func (c config) onlyMacvlan(s service) bool {
	other := func(key string) bool { return c.Networks[key].driver() != "macvlan" && !c.Networks[key].Internal }
	macvlan := func(key string) bool { return c.Networks[key].driver() == "macvlan" }
	return slices.ContainsFunc(s.networks(), macvlan) && !slices.ContainsFunc(s.networks(), other)
}

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }
