package engine

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"
)

const composeServiceLabel = "com.docker.compose.service"

// Container is a container, running or not. Its JSON is that of docker inspect.
//
// In [Engine.Containers] it has only what the engine's list tells: ID, Name, Service, Project, State.Status,
// Config.Image, HostConfig.NetworkMode, and Endpoints without aliases, links and driver options.
type Container struct {
	ID, Name string
	Image    string    // Image is the image's ID.
	Created  time.Time `json:",omitzero"`
	// HostsPath and ResolvConfPath are the host's paths of the container's /etc/hosts and /etc/resolv.conf.
	HostsPath, ResolvConfPath string `json:",omitempty"`

	State      ContainerState
	Config     ContainerConfig
	HostConfig HostConfig
	Mounts     []Mount `json:",omitempty"`

	// Endpoints is sorted by network name. It is empty if the container uses the network of another one.
	Endpoints  []Endpoint     `json:"-"`
	Ports      PortMap        `json:"-"` // Ports has the ports that the engine knows to be published now.
	SandboxKey string         `json:"-"` // SandboxKey is the path of the network namespace while the container runs.
	Service    string         `json:"-"` // Service is the Compose service, if any.
	Project    ComposeProject `json:"-"`
}

// ContainerState says whether a container runs, and how its last start ended.
type ContainerState struct {
	Status        string `json:",omitempty"` // Status is a word such as running or exited.
	Running       bool   // Running is also set while the container is paused or restarting.
	Paused        bool
	Restarting    bool      `json:",omitempty"`
	Pid, ExitCode int       `json:",omitempty"`
	Error         string    `json:",omitempty"` // Error says why the last start failed, if it did.
	StartedAt     time.Time `json:",omitzero"`
	FinishedAt    time.Time `json:",omitzero"`
	Health        struct {
		Status        string
		FailingStreak int
	} `json:",omitzero"`
}

// ContainerConfig has the settings that do not depend on the host. Cmd, Env and Labels may hold secrets.
type ContainerConfig struct {
	Image, User  string              `json:",omitempty"`
	Cmd, Env     []string            `json:",omitempty"`
	Labels       map[string]string   `json:",omitempty"`
	ExposedPorts map[string]struct{} `json:",omitempty"`
	Volumes      map[string]struct{} `json:",omitempty"` // Volumes has the paths as the image and the user spell them.
	StopTimeout  *int                `json:",omitempty"` // StopTimeout is in seconds, or nil for the default.
	MacAddress   string              // MacAddress is the fixed MAC address on the first network.
}

// HostConfig has the settings of a container that depend on the host.
type HostConfig struct {
	AutoRemove bool
	// NetworkMode is the first --network that the container was created with: a name, an ID, or container:ID.
	NetworkMode                 string
	RestartPolicy               struct{ Name string } `json:",omitzero"`
	PortBindings                PortMap               `json:",omitempty"`
	PublishAllPorts, Privileged bool                  `json:",omitempty"`
	CapAdd, Links               []string              `json:",omitempty"`
	DNS, ExtraHosts             []string              `json:",omitempty"`
	// PidMode and IpcMode are container:ID for the namespace of another container.
	PidMode, IpcMode string                        `json:",omitempty"`
	Devices          []struct{ PathOnHost string } `json:",omitempty"`
}

// PortMap has the host's side of ports such as 80/tcp.
type PortMap map[string][]struct{ HostIP, HostPort string }

// Mount is a volume or a bind mount.
type Mount struct{ Type, Name, Source, Destination string }

// Endpoint returns the container's endpoint on the network of that name, or the zero value.
func (c Container) Endpoint(network string) Endpoint {
	at := slices.IndexFunc(c.Endpoints, func(e Endpoint) bool { return e.NetworkName == network })
	if at < 0 {
		return Endpoint{}
	}
	return c.Endpoints[at]
}

// AttachedTo reports whether the container has an endpoint on the network of that name.
func (c Container) AttachedTo(network string) bool { return c.Endpoint(network).NetworkName != "" }

// Detached reports whether a container has no network, and does not share that of another container.
func (c Container) Detached() bool {
	return len(c.Endpoints) == 0 && !strings.HasPrefix(c.HostConfig.NetworkMode, "container:")
}

// SharesNetworkOf reports whether the container was created with --network container:OTHER.
func (c Container) SharesNetworkOf(other Container) bool {
	mode := c.HostConfig.NetworkMode
	return mode == "container:"+other.ID || mode == "container:"+other.Name
}

// SharesProcessesOf reports whether the container was created with --pid container:OTHER.
func (c Container) SharesProcessesOf(other Container) bool {
	mode := c.HostConfig.PidMode
	return mode == "container:"+other.ID || mode == "container:"+other.Name
}

// SharesNamespaceOf reports whether the container is in the network, PID or IPC namespace of another one.
func (c Container) SharesNamespaceOf(other Container) bool {
	owners := c.NamespaceOwners()
	return slices.Contains(owners, other.ID) || slices.Contains(owners, other.Name)
}

// NamespaceOwners returns the IDs or names of the containers whose namespaces the container joins.
func (c Container) NamespaceOwners() (owners []string) {
	for _, mode := range []string{c.HostConfig.NetworkMode, c.HostConfig.PidMode, c.HostConfig.IpcMode} {
		if owner, shared := strings.CutPrefix(mode, "container:"); shared {
			owners = append(owners, owner)
		}
	}
	return owners
}

// IsSwarmTask reports whether a swarm has created the container, and replaces it if it ends.
func (c Container) IsSwarmTask() bool { return c.Config.Labels["com.docker.swarm.task.id"] != "" }

// WhyDown returns the error of a stopped container's last start, or else its exit code.
func (c Container) WhyDown() string {
	if c.State.Error != "" {
		return strings.Join(strings.Fields(c.State.Error), " ")
	}
	return fmt.Sprintf("exit code %d", c.State.ExitCode)
}

// Restarts reports whether the container has a restart policy.
func (c Container) Restarts() bool {
	policy := c.HostConfig.RestartPolicy.Name
	return policy != "" && policy != "no"
}

// containerFields is a Container without its JSON methods.
type containerFields Container

// containerJSON is the output of docker inspect.
type containerJSON struct {
	containerFields
	NetworkSettings networkSettings
}

type networkSettings struct {
	Networks   map[string]Endpoint
	Ports      PortMap `json:",omitempty"`
	SandboxKey string  `json:",omitempty"`
}

func (s networkSettings) endpoints() (list []Endpoint) {
	for name, e := range s.Networks {
		e.NetworkName = name
		list = append(list, e)
	}
	slices.SortFunc(list, func(a, b Endpoint) int { return strings.Compare(a.NetworkName, b.NetworkName) })
	return list
}

// UnmarshalJSON implements [json.Unmarshaler].
func (c *Container) UnmarshalJSON(data []byte) error {
	v := c.toJSON()
	if err := json.Unmarshal(data, &v); err != nil {
		return err
	}
	*c = Container(v.containerFields)
	c.Name = strings.TrimPrefix(c.Name, "/")
	c.Endpoints = v.NetworkSettings.endpoints()
	c.Ports = v.NetworkSettings.Ports
	c.SandboxKey = v.NetworkSettings.SandboxKey
	c.Service = c.Config.Labels[composeServiceLabel]
	c.Project = ComposeProjectOf(c.Config.Labels)
	return nil
}

// MarshalJSON implements [json.Marshaler].
func (c Container) MarshalJSON() ([]byte, error) { return json.Marshal(c.toJSON()) }

func (c Container) toJSON() containerJSON {
	settings := networkSettings{Networks: map[string]Endpoint{}, Ports: c.Ports, SandboxKey: c.SandboxKey}
	for _, e := range c.Endpoints {
		settings.Networks[e.NetworkName] = e
	}
	c.Name = "/" + c.Name
	return containerJSON{containerFields(c), settings}
}
