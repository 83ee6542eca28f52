package migrate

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
	Name     string // Compose 1 omits it.
	Services map[string]service
	Networks map[string]network
	Volumes  map[string]namedVolume
	Secrets  map[string]fileSource
	Configs  map[string]fileSource
	unset    []string // the variables that have no value

	portReaders map[string]string // why Docker must know the ports of the present containers, by service
}

type service struct {
	Image, User string
	Pid, Ipc    string
	Command     any // Compose 1 leaves a string unsplit.
	Environment map[string]*string
	Labels      map[string]string
	NetworkMode string `json:"network_mode"`
	Networks    map[string]any
	Ports       []port
	Volumes     []volume
	VolumesFrom []string `json:"volumes_from"`
	CapAdd      []string `json:"cap_add"`
	Privileged  bool
	PullPolicy  string                `json:"pull_policy"`
	DependsOn   map[string]dependency `json:"depends_on"`
	Profiles    []string
	Scale       any
	Deploy      struct{ Replicas any }

	Secrets, Configs []fileReference
	Devices          []volume // They have the same syntax.
	Provider         any
	PreStart         []hook `json:"pre_start"`
	PostStart        []hook `json:"post_start"`
	PreStop          []hook `json:"pre_stop"`
}

// hook is a command that Compose runs around a start or a stop. Only one of pre_start can have its own image.
type hook struct{ Image string }

// namedVolume is an entry of a project's volumes.
type namedVolume struct {
	Name    string
	Options map[string]string `json:"driver_opts"`
}

// dependency is an entry of depends_on.
type dependency struct {
	Condition string `json:"condition"`
	Required  *bool  `json:"required,omitempty"` // Compose 1 neither prints nor accepts it.
}

func (d dependency) optional() bool { return d.Required != nil && !*d.Required }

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

type volume struct {
	Type, Source, Target string
	Bind                 *struct {
		CreateHostPath *bool `json:"create_host_path"`
	}
}

// needsSource reports whether a mount is known to fail without its source. For the short syntax, Docker creates that.
func (v volume) needsSource() bool {
	return v.Type == "bind" && (v.Bind == nil || v.Bind.CreateHostPath != nil && !*v.Bind.CreateHostPath)
}

// UnmarshalJSON also reads the short syntax, which Compose 1 prints.
//
// Upstream: Compose 1.29.2: compose/config/serialize.py, denormalize_service_dict.
func (v *volume) UnmarshalJSON(data []byte) error {
	var short string
	if json.Unmarshal(data, &short) != nil {
		type long volume
		return json.Unmarshal(data, (*long)(v))
	}
	v.Target = short
	if parts := strings.Split(short, ":"); len(parts) > 1 {
		v.Source, v.Target = parts[0], parts[1]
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
	if err := yaml.Unmarshal(text, &c); err != nil {
		return c, fmt.Errorf("read the output of docker compose config: %w", err)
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

// hasJobs reports whether a service waits for another one to finish.
func (c config) hasJobs() bool {
	for _, s := range c.Services {
		for _, d := range s.DependsOn {
			if d.Condition == whenCompleted {
				return true
			}
		}
	}
	return false
}

// onlyMacvlan reports whether all networks of a service have Docker's macvlan driver, which publishes no ports.
func (c config) onlyMacvlan(s service) bool {
	other := func(key string) bool { return c.Networks[key].driver() != "macvlan" && !c.Networks[key].Internal }
	macvlan := func(key string) bool { return c.Networks[key].driver() == "macvlan" }
	return slices.ContainsFunc(s.networks(), macvlan) && !slices.ContainsFunc(s.networks(), other)
}

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }
